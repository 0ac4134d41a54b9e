/** The page Tiers. `run.sh` gives the brokers a directory as their object storage. */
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
} = require('./support.js');

const TOPIC = 'tiers-events';
const configs = async () => (await call(`/api/v1/metadata/topics/${TOPIC}?consistency=linearizable`)).configs;

useSecureCluster();

test('a topic is tiered, shows its sizes, and gets another local retention', async () => {
  dmq(['topic', 'create', TOPIC, '-p', '1', '-c', 'segment.bytes=100000', '-c', 'remote.copy.lag.ms=0']);
  await settle();
  for (let i = 0; i < 3; i++) dmq(['produce', TOPIC], { input: `${'x'.repeat(80_000)}\n` });
  const page = await logIn(ADMIN, '/tiers');
  await headline('No topic is tiered.');
  await checkPage(page);

  await button('Tier a topic…').click();
  await page.getByLabel('Topic', { exact: true }).fill(TOPIC);
  await page.getByLabel('Time on the disks').fill('6h');
  await checkPage(page, 'the form');
  await button('Tier').click();
  await until('/api/v1/tiers', ({ topics }) => topics[0]?.copiedBytes >= 160_000 && topics[0].localBytes >= 240_000);
  await headline(/1 topic has \d+ kB in object storage/);
  await row(new RegExp(`${TOPIC}\\s*240 kB.*6 h`, 's')).waitFor();
  await checkPage(page);
  assert.match(await runPageCommand(page, 'dmq'), new RegExp(TOPIC));

  await row(TOPIC).getByRole('button', { name: 'Change…' }).click();
  await page.getByLabel('Time on the disks').fill('');
  await page.getByLabel('Size on the disks').fill('1GB');
  await runFormCommand(page, 'dmq');
  const {
    'local.retention.ms': time,
    'local.retention.bytes': size,
    'remote.storage.enable': isTiered,
  } = await configs();
  assert.deepEqual([time, size, isTiered], [undefined, '1000000000', 'true']);
});

test('a user without the permission sees which one is missing', async () => {
  const page = await logIn(GUEST, '/tiers');
  await refusal(page, 'Describe on the cluster');
  await checkPage(page);
});
