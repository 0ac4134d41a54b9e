/** The page Moves: plans, a real rebalance, its cancellation, and cordons. */
const assert = require('node:assert/strict');
const { before, test } = require('node:test');
const {
  ADMIN,
  GUEST,
  button,
  call,
  checkPage,
  dmq,
  headline,
  logIn,
  loginOf,
  refusal,
  row,
  runFormCommand,
  runPageCommand,
  settle,
  until,
  useSecureCluster,
  visit,
} = require('./support.js');

const MOVES = '/api/v1/moves';
const RATE = 'follower.replication.throttled.rate';
const TOPIC = 'moves-skewed';
const PARTITIONS = 6;

useSecureCluster();
before(async () => {
  dmq(['topic', 'create', TOPIC, '--assignment', Array(PARTITIONS).fill(101).join(';')]);
  dmq(['topic', 'create', 'moves-everywhere', '-p', '1', '-r', '3']);
  await settle();
  // A throttled replica copies the first megabytes at once.
  const input = `${'x'.repeat(200_000)}\n`.repeat(20);
  for (let partition = 0; partition < PARTITIONS; partition++)
    dmq(['produce', TOPIC, '--partition', String(partition)], { input });
});

const form = page => page.locator('dialog[open]');
const submit = (page, name) => form(page).getByRole('button', { name, exact: true }).click();
const readTopic = () => call(`/api/v1/metadata/topics/${TOPIC}?consistency=linearizable`);
async function assertNoThrottle() {
  assert.equal((await call('/api/v1/metadata/broker-configs?consistency=linearizable')).configs[RATE], undefined);
  assert.deepEqual((await readTopic()).configs, {});
}

test('a rebalance shows its plan and its progress, and can be canceled', async () => {
  const page = await logIn(ADMIN, '/brokers');
  await button('Rebalance…').click();
  await form(page).getByLabel('Throttle').fill('1KB/s');
  await form(page)
    .getByText(/partitions? will change.*at most 1 kB\/s/)
    .waitFor();
  await form(page)
    .locator('tr', { hasText: /^101.*→/ })
    .first()
    .waitFor();
  await form(page).getByText('dmq cluster rebalance --throttle 1KB/s').waitFor();
  await checkPage(page, 'the plan');
  await submit(page, 'Rebalance');
  await headline(/Rebalancing the cluster: \d+ of \d+ partitions? moved/);
  await row(new RegExp(`${TOPIC}:\\d.* of 4 MB`, 's')).waitFor();
  await page.getByText(`by ${ADMIN}, at most 1 kB/s`).waitFor();
  await checkPage(page, 'a running rebalance');

  for (const method of ['POST', 'DELETE']) {
    const refused = await fetch(process.env.CONSOLE + MOVES, {
      method,
      headers: { 'content-type': 'application/json', ...loginOf(GUEST) },
      body: method === 'POST' ? '{}' : undefined,
    });
    assert.equal((await refused.json()).code, 'PERMISSION_DENIED');
  }
  assert.equal((await call(MOVES)).run.endedAt, null, 'another user cannot stop the run');

  await button('Cancel the moves…').click();
  await submit(page, 'Cancel the moves');
  await headline('No replicas are moving.');
  await page.getByText(`The rebalance was stopped, because ${ADMIN} canceled it.`).waitFor();
  await assertNoThrottle();
  assert.ok((await readTopic()).partitions.every(it => it.replicas.length === 1));
});

test('moves of dmq are shown, and so is a throttle that remains', async () => {
  const [{ id }] = (await readTopic()).partitions.filter(it => it.replicas[0] === 101);
  dmq(['cluster', 'config', '-c', `${RATE}=1000`]);
  dmq(['topic', 'config', TOPIC, '-c', 'follower.replication.throttled.replicas=*']);
  await settle();
  dmq(['topic', 'reassign', `${TOPIC}:${id}=102`]);
  const page = await logIn(ADMIN, '/moves');
  await headline('1 partition is moving.');
  assert.match(await runPageCommand(page, 'dmq'), new RegExp(TOPIC));
  await button('Cancel the moves…').click();
  await runFormCommand(page, 'dmq');
  await page.keyboard.press('Escape');
  await button('Remove the throttle…').click();
  await submit(page, 'Remove');
  await button('Remove the throttle…').waitFor({ state: 'detached' });
  dmq(['topic', 'config', TOPIC, '--reset', 'follower.replication.throttled.replicas']);
  await assertNoThrottle();
});

test('a rebalance spreads the replicas and removes its throttle', async () => {
  const page = await logIn(ADMIN, '/moves');
  await button('Rebalance…').click();
  await submit(page, 'Rebalance');
  await page.getByText('The rebalance is complete.').waitFor();
  assert.ok((await readTopic()).partitions.some(it => it.replicas[0] !== 101));
  await assertNoThrottle();
  await checkPage(page);
});

test('an impossible drain is explained, and a cordon is set and removed', async () => {
  const page = await logIn(ADMIN, '/brokers/103');
  await button('Drain…').click();
  await form(page)
    .getByText(/broker 103 cannot be drained.*start another broker first/)
    .waitFor();
  await page.keyboard.press('Escape');
  await button('Cordon…').click();
  await submit(page, 'Cordon');
  await page.getByText('Cordoned broker 103.').waitFor();
  await visit('/moves');
  await row('ONLINE, cordoned').getByRole('button', { name: 'Uncordon…' }).click();
  await runFormCommand(page, 'curl');
  await until('/api/v1/metadata/brokers', brokers => brokers.every(it => !it.cordoned));
  dmq(['topic', 'delete', TOPIC]);
  await settle();
});

test('a user without the permission sees which one is missing', async () => {
  const page = await logIn(GUEST, '/moves');
  await refusal(page, 'Describe on the cluster');
  await checkPage(page);
});
