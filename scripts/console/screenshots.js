/**
 * Captures all pages of a running console: in light and dark colors, and on a phone.
 *
 * usage: CONSOLE=http://localhost:8080 node screenshots.js DIRECTORY [PATH...]
 *
 * Without paths, it opens each page of the navigation, the first item of each list, and their tabs.
 * DMQ_USER and DMQ_PASSWORD are the login for a secure cluster. See README.md in this directory.
 */
const { setTimeout: sleep } = require('node:timers/promises');
const { DESKTOP, PHONE, closeBrowser, newPage, visit } = require('./support.js');

const { CONSOLE, DMQ_PASSWORD, DMQ_USER } = process.env;
const [directory, ...wanted] = process.argv.slice(2);
const VARIANTS = [
  ['light', 'light', DESKTOP],
  ['dark', 'dark', DESKTOP],
  ['phone', 'light', PHONE],
];
/** Charts and trends are requested after the first drawing. */
const DETAILS_MS = 1000;
/** Longer pages are cut off. */
const HEIGHT_MAX = 1600;

const links = (page, selector) =>
  page.locator(selector).evaluateAll(all => all.map(link => link.pathname + link.search));

async function capture(page, path) {
  await visit(path);
  await page
    .waitForFunction(() => !/Loading…/.test(document.querySelector('main').textContent))
    .catch(() => console.error(`${path} is still loading`));
  await sleep(DETAILS_MS);
  const name = path.slice(1).replace(/\W+/g, '-') || 'overview';
  for (const [variant, colorScheme, size] of VARIANTS) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    // The bars at the bottom of the window would cover the middle of a longer picture.
    const height = await page.evaluate(() => document.documentElement.scrollHeight);
    await page.setViewportSize({ ...size, height: Math.min(height, HEIGHT_MAX) });
    await page.screenshot({ path: `${directory}/${name}-${variant}.png` });
  }
  await page.setViewportSize(DESKTOP);
  console.log(name);
}

async function main() {
  const page = await newPage();
  await page.goto('/');
  if (DMQ_USER) {
    await page.locator('.login input').first().fill(DMQ_USER);
    await page.locator('.login input[type=password]').fill(DMQ_PASSWORD);
    await page.keyboard.press('Enter');
  }
  await page.locator('.rail .all').click();
  const sections = await links(page, '.menu li a');
  await page.keyboard.press('Escape');
  // The loop also visits the paths that it adds.
  const paths = new Set(wanted.length ? wanted : sections);
  for (const path of paths) {
    await capture(page, path);
    if (wanted.length) continue;
    const item =
      sections.includes(path) && (await links(page, 'main a[data-row]')).find(link => link.startsWith(`${path}/`));
    for (const link of [item, ...(await links(page, 'main .tabs a'))]) if (link) paths.add(link);
  }
}

if (!CONSOLE || !directory) {
  console.error('usage: CONSOLE=http://localhost:8080 node screenshots.js DIRECTORY [PATH...]');
  process.exit(2);
}
main().finally(closeBrowser);
