/** The login, and the ways to reach the pages. */
const assert = require('node:assert/strict');
const { test } = require('node:test');
const {
  ADMIN,
  GUEST,
  PHONE,
  button,
  checkPage,
  logIn,
  newPage,
  passwordOf,
  useSecureCluster,
} = require('./support.js');

useSecureCluster();

test('a user logs in and out on a phone', async () => {
  const page = await newPage({ viewport: PHONE });
  await page.goto('/topics');
  await page.getByLabel('User').fill(GUEST);
  await page.getByLabel('Password or API token').fill(passwordOf(GUEST));
  await button('Log in').click();
  await button('More').click();
  await page.getByRole('dialog').getByRole('button', { name: 'Log out' }).click();
  await button('Log in').waitFor();
});

test('the menu of a phone has all pages, and the console serves them', async () => {
  const page = await logIn(ADMIN);
  const paths = selector => page.locator(`${selector} li a`).evaluateAll(links => links.map(link => link.pathname));
  const listed = await paths('.rail');
  await page.setViewportSize(PHONE);
  await button('More').click();
  const all = await paths('.menu');
  for (const path of ['/users', '/mirrors', ...listed]) assert.ok(all.includes(path), path);
  for (const path of all) assert.equal((await page.request.get(path)).status(), 200, path);
  await checkPage(page, 'menu');
  await page.getByRole('dialog').getByRole('link', { name: 'Quorum' }).click();
  await page.waitForURL('/quorum');
  await page.getByRole('dialog').waitFor({ state: 'detached' });
});
