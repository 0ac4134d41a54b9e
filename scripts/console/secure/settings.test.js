/** Settings with their sources, their changes in the timeline, and deleted topics. */
const assert = require('node:assert/strict');
const { test } = require('node:test');
const {
  ADMIN,
  GUEST,
  button,
  call,
  checkPage,
  dmq,
  headline,
  logIn,
  refusal,
  row,
  runFormCommand,
  runPageCommand,
  settle,
  until,
  useSecureCluster,
  visit,
} = require('./support.js');

useSecureCluster();

const TOPICS = '/api/v1/metadata/topics';
const createTopic = topicName => call(TOPICS, { topicName, numPartitions: 2, replicationFactor: 3 });
const submit = (page, name) => page.getByRole('dialog').getByRole('button', { name, exact: true }).click();
/** Waits until the table has this value and source. */
const setting = (page, name, value, source) =>
  page
    .locator('.settings tr', { has: page.getByText(name, { exact: true }) })
    .filter({ has: page.getByText(value, { exact: true }) })
    .filter({ has: page.getByRole('cell', { name: source, exact: true }) })
    .waitFor();

test('a value passes from the cluster to a broker and a topic', async t => {
  // The setting affects only compacted topics, and only their speed.
  const [ofBrokers, ofTopics] = ['log.cleaner.delete.retention.ms', 'delete.retention.ms'];
  const reset = path => call(path, { configs: { [ofBrokers]: null } }, 'PATCH');
  t.after(() => Promise.all(['/api/v1/metadata/broker-configs', '/api/v1/metadata/brokers/101/configs'].map(reset)));
  await createTopic('settings-orders');
  const page = await logIn(ADMIN, `/settings?filter=${ofBrokers}`);
  await setting(page, ofBrokers, '1 d', 'default');
  await button(`Change ${ofBrokers}`).click();
  await page.getByRole('dialog').getByLabel('Value').fill('3d');
  await submit(page, 'Change');
  await setting(page, ofBrokers, '3 d', 'cluster');
  await checkPage(page, 'settings');
  assert.match(await runPageCommand(page, 'curl'), /"text": "3 d"/);

  await visit('/topics/settings-orders?tab=settings');
  await setting(page, ofTopics, '3 d', 'cluster');
  await button(`Change ${ofTopics}`).click();
  await page.getByRole('dialog').getByLabel('Value').fill('4d');
  await runFormCommand(page, 'dmq');
  await settle();
  await submit(page, 'Change');
  await setting(page, ofTopics, '4 d', 'topic');
  await checkPage(page, 'settings of a topic');
  await button(`Reset ${ofTopics}`).click();
  await submit(page, 'Reset');
  await setting(page, ofTopics, '3 d', 'cluster');

  dmq(['broker', 'config', '101', '-c', `${ofBrokers}=5d`]);
  await settle();
  await visit('/brokers/101');
  await setting(page, ofBrokers, '5 d', 'broker');
  await visit('/settings');
  await page.getByLabel('Search the settings').fill(ofBrokers);
  await row('101: 5 d (broker)').waitFor();
});

test('the timeline has sentences, and undoes a change of settings', async () => {
  await createTopic('settings-undo');
  for (const value of ['604800000', '86400000'])
    await call(`${TOPICS}/settings-undo`, { configs: { 'retention.ms': value } }, 'PATCH');
  dmq(['acl', 'add', 'settings-billing', 'Read', '--topic', 'settings-undo']);
  await settle();
  const page = await logIn(ADMIN, '/timeline');
  await row('settings-billing may read the topic settings-undo').waitFor();
  await row('retention.ms 7 d → 1 d').getByRole('button', { name: 'Diff' }).click();
  const panel = page.getByRole('complementary', { name: 'Changed settings' });
  await panel.locator('.removed', { hasText: 'retention.ms 7 d' }).waitFor();
  await checkPage(page, 'timeline');
  await panel.getByRole('button', { name: 'Undo…' }).click();
  await submit(page, 'Undo');
  await until(`${TOPICS}/settings-undo`, topic => topic.configs['retention.ms'] === '604800000');
});

test('a deleted topic is restored, and another is purged after its name is typed', async () => {
  for (const name of ['deleted-kept', 'deleted-purged']) {
    await createTopic(name);
    dmq(['topic', 'delete', name]);
  }
  await settle();
  const page = await logIn(ADMIN, '/topics?filter=deleted-');
  await page.getByRole('heading', { name: '2 deleted topics can be restored' }).waitFor();
  await checkPage(page, 'deleted topics');
  await row('deleted-kept').getByRole('button', { name: 'Restore…' }).click();
  await page.getByRole('dialog').getByRole('textbox').fill('deleted-renamed');
  await submit(page, 'Restore');
  await row('deleted-kept').waitFor({ state: 'detached' });
  await until(TOPICS, topics => topics.some(it => it.topicName === 'deleted-renamed'));

  await row('deleted-purged').getByRole('button', { name: 'Purge…' }).click();
  assert.ok(await page.getByRole('dialog').getByRole('button', { name: 'Purge' }).isDisabled());
  await page.getByLabel('Type deleted-purged to confirm').fill('deleted-purged');
  await submit(page, 'Purge');
  await row('deleted-purged').waitFor({ state: 'detached' });
});

test('a user without permissions learns which ones are missing', async () => {
  const page = await logIn(GUEST, '/settings');
  for (const path of ['/settings', '/timeline']) {
    await visit(path);
    await refusal(page, GUEST);
    await checkPage(page, `${path} as a guest`);
  }
});
