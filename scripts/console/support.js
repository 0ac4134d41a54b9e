/**
 * Shared by the browser tests. `run.sh` sets these variables: CONSOLE, the address of the console;
 * CLUSTER_DIR, the directory of the cluster; DMQ, the program; NODE_PATH, the directory of the packages.
 * If ASSETS is set, pages load their scripts and styles from that directory. FRAME_DELAY_MS delays each drawing.
 */
const assert = require('node:assert/strict');
const fs = require('node:fs');
const path = require('node:path');
const { chromium } = require('playwright-core');

const { ASSETS, CONSOLE, CLUSTER_DIR, FRAME_DELAY_MS } = process.env;
const AXE = fs.readFileSync(require.resolve('axe-core/axe.min.js'), 'utf8');
const DESKTOP = { width: 1440, height: 900 };
const PHONE = { width: 390, height: 844 };
const TIMEOUT_MS = 20_000;

let browser;
/** The page that was opened last. `headline`, `row`, `button` and `visit` use it. */
let current;
/** Errors of the pages, including violations of the content security policy. */
const errors = [];

/** Opens a page without cookies. The first call starts the browser. */
async function newPage(options = {}) {
  // Chromium's sandbox does not work as root.
  const args = process.getuid() === 0 ? ['--no-sandbox'] : [];
  browser ??= await chromium.launch({ executablePath: '/usr/bin/chromium-headless-shell', args });
  const page = (current = await browser.newPage({ viewport: DESKTOP, baseURL: CONSOLE, ...options }));
  page.setDefaultTimeout(TIMEOUT_MS);
  page.on('pageerror', error => errors.push(error.message));
  page.on('console', message => {
    // Responses with an error status are part of some tests.
    if (message.type() === 'error' && !message.text().startsWith('Failed to load resource'))
      errors.push(message.text());
  });
  if (FRAME_DELAY_MS) await page.addInitScript(delayFrames, Number(FRAME_DELAY_MS));
  if (ASSETS)
    await page.route('/assets/*/*', route =>
      route.fulfill({ path: path.join(ASSETS, path.basename(route.request().url())) }),
    );
  return page;
}

/** Runs in the page. The console draws in the next frame, so a test that does not wait for that fails. */
function delayFrames(delayMs) {
  const request = requestAnimationFrame;
  globalThis.requestAnimationFrame = draw => setTimeout(() => request(draw), delayMs);
}

const closeBrowser = () => browser?.close();

/** Call this once in each test file. After each test, it closes the pages and fails if a script had an error. */
function useBrowser() {
  const { after, afterEach } = require('node:test');
  after(closeBrowser);
  afterEach(async () => {
    await Promise.all((browser?.contexts() ?? []).map(context => context.close()));
    assert.deepEqual(errors.splice(0), []);
  });
}

/** Waits for the headline of the page. @param {RegExp | string} text */
const headline = text => current.locator('main h1', { hasText: text }).waitFor();
const row = text => current.locator('main tbody tr', { hasText: text }).first();
const button = name => current.getByRole('button', { name, exact: true });

/** Opens another page of the console. Like a link, this does not load the scripts again. */
const visit = path =>
  current.evaluate(async path => {
    history.pushState(null, '', path);
    dispatchEvent(new PopStateEvent('popstate'));
    // The second frame shows the new page.
    for (let i = 0; i < 2; i++) await new Promise(requestAnimationFrame);
  }, path);

/** Sends a request, and returns the JSON of its response. */
async function call(path, body, method = 'POST', headers = {}) {
  const options = body
    ? { method, headers: { 'content-type': 'application/json', ...headers }, body: JSON.stringify(body) }
    : { headers };
  const response = await fetch(CONSOLE + path, options);
  const text = await response.text();
  assert.ok(response.ok, `${path}: ${text}`);
  return text && JSON.parse(text);
}

/** Repeats a request until its response meets a condition, and returns that response. */
async function until(path, condition, headers = {}) {
  let last;
  for (const deadline = Date.now() + TIMEOUT_MS; Date.now() < deadline;) {
    const response = await fetch(CONSOLE + path, { headers });
    last = await response.text();
    if (response.ok && condition(JSON.parse(last))) return JSON.parse(last);
    await new Promise(resolve => setTimeout(resolve, 50));
  }
  assert.fail(
    `${path} did not have the expected response within ${TIMEOUT_MS / 1000} s: ${condition}\n${last.slice(0, 4000)}`,
  );
}

const isHealthy = ({ nodes, brokers, topics }) =>
  nodes.some(it => it.state === 'LEADER') &&
  nodes.every(it => !it.error) &&
  brokers.length === 3 &&
  brokers.every(it => it.status === 'ONLINE') &&
  !topics.underReplicated;

/** The process ids of members of the cluster, such as `metadata-1`. */
function pidsOf(names) {
  const { members } = JSON.parse(fs.readFileSync(`${CLUSTER_DIR}/data/cluster.json`, 'utf8'));
  return names.map(name => members.find(member => member.name === name).pid);
}

/** Runs in the page. Returns the cells that are cut off although their text is short, or their table has room. */
function clippedCells() {
  const SHORT_CHARACTERS = 8;
  const ROOM_PX = 24;
  /** The width of a cell that its content does not use. Negative if the content is cut off. */
  const unused = cell => {
    const range = document.createRange();
    const { paddingLeft, paddingRight } = getComputedStyle(cell);
    range.selectNodeContents(cell);
    const hidden = Math.max(...[cell, ...cell.querySelectorAll('.say')].map(it => it.scrollWidth - it.clientWidth));
    return hidden > 1
      ? -hidden
      : cell.clientWidth - parseFloat(paddingLeft) - parseFloat(paddingRight) - range.getBoundingClientRect().width;
  };
  return [...document.querySelectorAll('table')].flatMap(table => {
    const cells = [...table.querySelectorAll('td, th')].filter(cell => cell.checkVisibility());
    const clipped = cells.filter(cell => getComputedStyle(cell).overflowX !== 'visible' && unused(cell) < -1);
    if (!clipped.length) return [];
    const columns = Map.groupBy(
      cells.filter(cell => cell.colSpan === 1),
      cell => cell.offsetLeft,
    );
    const hasRoom = [...columns.values()].some(column => column.every(cell => unused(cell) > ROOM_PX));
    return clipped
      .filter(cell => hasRoom || cell.textContent.trim().length <= SHORT_CHARACTERS)
      .map(cell => `${cell.textContent.trim().slice(0, 60)} (${cell.clientWidth} px)`);
  });
}

/**
 * Checks a page with a large screen in light colors, and with a phone in dark ones: it is accessible,
 * needs no horizontal scrolling, cuts off no value without need, and has had no script error.
 */
async function checkPage(page, name = page.url()) {
  if (!(await page.evaluate('Boolean(globalThis.axe)'))) await page.evaluate(AXE);
  for (const [colorScheme, size] of [
    ['light', DESKTOP],
    ['dark', PHONE],
  ]) {
    await page.emulateMedia({ colorScheme });
    await page.setViewportSize(size);
    const { width, widest, findings } = await page.evaluate(async () => {
      // The page receives the new size with the next frame.
      for (let i = 0; i < 2; i++) await new Promise(requestAnimationFrame);
      const { violations } = await globalThis.axe.run({ preload: false, resultTypes: ['violations'] });
      const findings = violations.flatMap(({ id, nodes }) => nodes.map(node => `${id}: ${node.html}`));
      const isTooWide = element => element.getBoundingClientRect().right > innerWidth;
      const widest = [...document.querySelectorAll('main *')].filter(isTooWide).slice(0, 3);
      return {
        width: document.documentElement.scrollWidth,
        widest: widest.map(it => it.outerHTML.slice(0, 200)),
        findings,
      };
    });
    const where = `${name}, ${colorScheme}, ${size.width} px`;
    assert.deepEqual(findings, [], `${where}: ${findings.join('\n')}`);
    assert.ok(width <= size.width, `${where}: the page is ${width} px wide: ${widest.join('\n')}`);
    const clipped = await page.evaluate(clippedCells);
    assert.deepEqual(clipped, [], `${where}: values are cut off: ${clipped.join(', ')}`);
  }
  await page.emulateMedia({ colorScheme: 'light' });
  await page.setViewportSize(DESKTOP);
  assert.deepEqual(errors.splice(0), [], name);
}

module.exports = {
  DESKTOP,
  PHONE,
  button,
  call,
  checkPage,
  closeBrowser,
  headline,
  isHealthy,
  newPage,
  pidsOf,
  row,
  until,
  useBrowser,
  visit,
};
