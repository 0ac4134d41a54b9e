/**
 * Tests the console in Chromium with a real cluster. `run.sh` starts it; see `support.js`.
 *
 * The tests share the cluster, and the first ones need it without topics. Each test has its own page,
 * waits for a healthy cluster and creates its data, so that a failure does not affect later tests.
 */
const assert = require('node:assert/strict');
const { spawn, spawnSync } = require('node:child_process');
const { beforeEach, test } = require('node:test');
const {
  button,
  call,
  checkPage,
  headline,
  isHealthy,
  newPage,
  pidsOf,
  row,
  until,
  useBrowser,
  visit,
} = require('./support.js');

const { CONSOLE, CLUSTER_DIR, DMQ, NODE_PATH } = process.env;

let page;

useBrowser();
beforeEach(async () => {
  await until('/api/v1/overview', isHealthy);
  page = await newPage();
});

const exists = async path => (await fetch(CONSOLE + path)).ok;
const consumeArgs = ['consume', 'orders', '--group', 'billing', '--services', `${CLUSTER_DIR}/services.json`];

/** Creates the topic `orders` with a record, unless an earlier test has done so. */
async function needOrders() {
  if (await exists('/api/v1/metadata/topics/orders')) return;
  await call('/api/v1/metadata/topics', { topicName: 'orders', numPartitions: 3, replicationFactor: 3 });
  await until('/api/v1/topics/orders/partitions/0/records?offset=earliest', () => true);
  await call('/api/v1/topics/orders/records', { records: [{ partition: 0, value: 'first' }] });
}

/** Creates the group `billing` with an unread record, unless an earlier test has done so. */
async function needBilling() {
  await needOrders();
  if (await exists('/api/v1/groups/billing')) return;
  assert.equal(spawnSync(DMQ, consumeArgs, { stdio: 'ignore' }).status, 0);
  await call('/api/v1/topics/orders/records', { records: [{ partition: 0, value: 'unread' }] });
}

test('the scripts have no type errors', () => {
  const { status, stdout } = spawnSync(
    `${NODE_PATH}/.bin/tsc`,
    ['--project', `${__dirname}/../../crates/tools/console`],
    { encoding: 'utf8' },
  );
  assert.equal(status, 0, stdout);
});

test('the scripts and styles are formatted', () => {
  const { status, stderr } = spawnSync(`${__dirname}/format.sh`, ['--check'], { encoding: 'utf8' });
  assert.equal(status, 0, `${stderr}Run scripts/console/format.sh.`);
});

test('the first record is produced from the page', async () => {
  await page.goto('/');
  await headline(/^Your cluster is ready for its first record/);
  await checkPage(page, 'the first page');
  assert.equal(
    await page
      .locator('.rail')
      .getByRole('link', { name: /Jobs|Moves|Mirrors|Users/ })
      .count(),
    0,
  );
  await button('Produce').click();
  await page.waitForURL('/topics/orders');
  const panel = page.getByRole('complementary', { name: 'Record' });
  await panel.getByText('"total": 12.50').waitFor();
  await panel.getByText(/^Received by broker 10\d/).waitFor();
  await panel.getByText('Committed', { exact: true }).waitFor();
  await checkPage(page, 'a record');
});

test('keys, values and headers are never markup', async () => {
  await needOrders();
  const markup = name => `<img src="/${name}" onerror="hacked=1">`;
  const record = {
    partition: 0,
    key: markup('key'),
    value: markup('value'),
    headers: [{ key: markup('name'), value: markup('header') }],
  };
  const [{ offset }] = await call('/api/v1/topics/orders/records', { records: [record] });
  await page.goto(`/topics/orders?partition=0&offset=${offset}`);
  const panel = page.getByRole('complementary', { name: 'Record' });
  for (const name of ['key', 'value', 'name', 'header']) await panel.getByText(markup(name)).waitFor();
  assert.equal(await page.locator('img').count(), 0);
  assert.equal(await page.evaluate('typeof hacked'), 'undefined');
});

test('large values are shown in part, and do not hide the newest record', async () => {
  await needOrders();
  const offsets = [];
  for (const value of ['x'.repeat(1_000_000), 'x'.repeat(1_000_000), 'the newest']) {
    const [{ offset }] = await call('/api/v1/topics/orders/records', { records: [{ partition: 0, value }] });
    offsets.push(offset);
  }
  await page.goto(`/topics/orders?partition=0&offset=${offsets[0]}`);
  await page.getByText('and 900,000 more characters').waitFor();
  await page.goto('/topics/orders');
  await row('the newest').waitFor();
});

test('records are found by a condition', async () => {
  await needOrders();
  await call('/api/v1/topics/orders/records', {
    records: [
      { partition: 0, value: { total: 99 } },
      { partition: 0, value: { total: 250 } },
    ],
  });
  await page.goto('/topics/orders');
  await page.getByLabel('Text in the value, or a condition').fill('value.total>100');
  await button('Search').click();
  await page.getByText(/Searched (\d+) of \1 offsets .*, 1 match/).waitFor();
  await row('250').getByRole('cell', { name: '250', exact: true }).waitFor();
  await button('Columns').click();
  await page.getByLabel('value.total').check();
  await checkPage(page, 'columns');
  await page.reload();
  await page.getByRole('cell', { name: '99', exact: true }).waitFor();
});

test('all actions work with the keyboard', async () => {
  await needOrders();
  await page.goto('/');
  await headline(/./);
  await page.keyboard.press('Control+k');
  await page.keyboard.type('orders');
  await page.getByRole('option', { name: 'orders topic' }).waitFor();
  await page.keyboard.press('Enter');
  await page.waitForURL('/topics/orders');

  await page.goto('/topics');
  await row('orders').waitFor();
  await page.keyboard.press('/');
  await page.keyboard.type('ord');
  await page.getByText('1 topic with “ord”').waitFor();
  // The first one goes to the first row, and the second one opens it.
  await page.keyboard.press('Enter');
  await page.keyboard.press('Enter');
  await page.waitForURL('/topics/orders');

  await button('Produce a record…').press('Enter');
  const form = page.getByRole('dialog', { name: 'Produce a record' });
  await form.waitFor();
  await page.keyboard.press('Escape');
  await form.waitFor({ state: 'hidden' });
});

test('a stuck consumer group is explained', async t => {
  await needOrders();
  const members = [];
  t.after(() => members.forEach(member => member.kill('SIGKILL')));
  const join = () => members.push(spawn(DMQ, [...consumeArgs, '--follow'], { stdio: 'ignore' }));
  join();
  const hasRead = ({ offsets }) => offsets.some(it => it.partition === 0 && it.lag === 0);
  await until('/api/v1/groups/billing', hasRead);
  members[0].kill('SIGSTOP');
  await call('/api/v1/topics/orders/records', {
    records: [{ partition: 0, value: 'old', timestamp: Date.now() - 600_000 }],
  });
  // The second member waits for partitions of the first one.
  join();
  await page.goto('/');
  await page.getByRole('link', { name: 'Why?' }).click();
  await headline(/^billing is 1\d min behind \(\d records?\)/);
  await page
    .getByText(/waiting for member/)
    .first()
    .waitFor();
  assert.equal((await call('/api/v1/groups/billing?explain')).explanation.healthy, false);
  // The session of the first member ends after 45 s, so the slow checks come last.
  await checkPage(page, 'a group that is behind');
  await visit('/');
  await row('billing').waitFor();
  await checkPage(page, 'the overview');
});

test('a streams group shows its tasks, or why it is not ready', async () => {
  // Only Kafka Streams can join such a group, so the responses are examples.
  const { streamsGroup, unreadyGroup } = await import('../../crates/tools/console/tests/pages/examples.js');
  const rows = [streamsGroup, unreadyGroup].map(group => ({
    ...group,
    members: group.members.length,
    measuredAt: Date.now(),
  }));
  await page.route(
    url => url.pathname === '/api/v1/lists/groups',
    route => route.fulfill({ json: { rows, total: rows.length } }),
  );
  for (const json of [streamsGroup, unreadyGroup])
    await page.route(`/api/v1/groups/${json.groupId}`, route => route.fulfill({ json }));
  await page.goto('/groups');
  await row(/joins.*streams.*NotReady/s)
    .getByRole('link', { name: 'joins' })
    .click();
  await headline('joins is not ready because its source topic refunds does not exist.');
  await page.locator('main pre.command', { hasText: 'dmq topic create refunds' }).waitFor();
  await visit('/groups/counts');
  await row(/0b9d44c2\/1.*–.*0_0–1, 0_3/s).waitFor();
  await checkPage(page);
});

test('a killed controller is visible without a reload', async t => {
  await page.goto('/quorum');
  await page.getByRole('heading', { name: /^Election of node/ }).waitFor();
  const text = await page.locator('main h1').textContent();
  const { nodes } = await call('/api/v1/overview');
  const { nodeId } = nodes.find(node => node.state === 'LEADER');
  const [pid] = pidsOf([`metadata-${nodeId}`]);
  const start = Date.now();
  process.kill(pid, 'SIGKILL');
  await page.waitForFunction(old => document.querySelector('main h1').textContent !== old, text);
  // The time depends on the load of the machine, so `figures.js` checks the limit of one second.
  t.diagnostic(`the page changed after ${Date.now() - start} ms`);
  await headline(new RegExp(`^Node \\d took over .*node ${nodeId}`));
  // `dmq up` restarts the node.
  await page.getByText('3 of 3 metadata nodes respond').first().waitFor();

  await visit('/timeline');
  await row(`Controller ${nodeId} failed`).waitFor();
  await page.getByLabel('What happened at').fill(new Date(start).toTimeString().slice(0, 8));
  await page.keyboard.press('Enter');
  await page.getByRole('list', { name: 'Events near this time' }).getByText(`Controller ${nodeId} failed`).waitFor();
});

test('the timeline shows the cluster before a change', async () => {
  await needOrders();
  await call('/api/v1/metadata/topics/orders', { numPartitions: 5 }, 'PATCH');
  await page.goto('/timeline');
  await row('Partitions added to orders').waitFor();
  await row('Topic orders created').getByTitle('The cluster after this event').click();
  await headline(/3 of 3 brokers were online\.$/);
  await page.getByText('3 partitions, now 5').waitFor();
  await checkPage(page, 'the past');
  // Links keep the time.
  await page
    .getByRole('navigation', { name: 'Pages', exact: true })
    .getByRole('link', { name: /^Topics/ })
    .click();
  await row('orders').getByRole('link', { name: 'orders', exact: true }).click();
  await headline(/^At .*, orders had 3 partitions/);
  await checkPage(page, 'an earlier topic');
  await page.goBack();
  await page.goBack();
  await page.getByRole('main').getByRole('link', { name: 'Back to live' }).click();
  await page.getByRole('img', { name: /^Bytes written per second/ }).click();
  await page.waitForURL(/at=\d+/);
  await headline(/^At .* of 3 brokers were online/);
});

test('the page of a broker shows whether it can be stopped', async () => {
  await page.goto('/brokers/102');
  await headline('Broker 102 can be stopped now.');
  await until(
    '/api/v1/metadata/brokers/102?explain',
    it => it.brokerId === 102 && it.explanation.stop.answer === 'YES',
  );
  await until(
    '/api/v1/metadata/cluster?explain',
    it => it.brokers.length === 3 && it.explanation.text.includes('loss of any one process'),
  );
});

test('brokers show the parts of a write, their links, and internal replicas on request', async () => {
  await needBilling();
  await page.goto('/brokers');
  await row(/follower 10\d.*≤ [\d.]+ ms/s).waitFor();
  await page
    .locator('.links td', { hasText: /[\d.]+ ms/ })
    .first()
    .waitFor();
  await page.locator('.loom').getByText('orders').waitFor();
  assert.equal(await page.locator('.loom').getByText('__consumer_offsets').count(), 0);
  await page.getByLabel('Show internal topics').check();
  await page.locator('.loom').getByText('__consumer_offsets').waitFor();
});

test('causes, outages, slow links and refused clients fit on all screens', async () => {
  const { overview, responses } = await import('../../crates/tools/console/tests/pages/examples.js');
  await page.route('/api/v1/live', () => {});
  for (const [path, json] of [
    ['/api/v1/overview', overview],
    ...responses.filter(([path]) => /connections|billing/.test(path)),
  ])
    await page.route(path, route => route.fulfill({ json }));
  await page.goto('/');
  for (const [path, text] of [
    ['/', 'with an outage'],
    ['/brokers', '10 % lost'],
    ['/clients', 'Refused 120 times'],
    ['/groups/billing', 'Skip this record…'],
  ]) {
    await visit(path);
    await page.getByText(text).waitFor();
    await checkPage(page, path);
  }
  await button('Skip this record…').click();
  await page.getByText('dmq group reset billing --to offset=91 --topic orders:1').waitFor();
});

test('a drill has a verdict', async () => {
  await page.goto('/drills');
  await button('Run kill-partition-leader').click();
  await button('Run').click();
  // A slow page can miss the time in which the drill runs.
  await page.locator('main h1', { hasText: /^kill-partition-leader (?!is running)/ }).waitFor({ timeout: 90_000 });
  await headline(/^kill-partition-leader passed/);
  await row('No acknowledged write is lost').getByText('kept').waitFor();
  await page.getByRole('heading', { name: 'Records from sending to acknowledgement' }).waitFor();
  await visit('/timeline');
  const drill = row('Drill kill-partition-leader passed');
  await drill.waitFor();
  assert.doesNotMatch(await page.locator('main h1').textContent(), /drill/i);
  await drill.getByRole('button', { name: 'Details' }).click();
  await page
    .locator('tr.part', { hasText: /Broker \d+ started/ })
    .first()
    .waitFor();
});

test('a running drill is drawn, and can be stopped', async () => {
  // A failed drill keeps its records.
  const topics = async () =>
    (await call('/api/v1/metadata/topics')).map(it => it.topicName).filter(name => name.startsWith('drill-records-'));
  const earlier = await topics();
  await page.goto('/drills');
  await button('Run kill-partition-leader').click();
  await page.getByLabel('Repetitions').fill('100');
  await button('Run').click();
  await page.locator('main h1', { hasText: /is running\. Producers/ }).waitFor({ timeout: 90_000 });
  await page.getByRole('heading', { name: 'Records from sending to acknowledgement' }).waitFor();
  await button('Stop drill').click();
  await page.locator('main h1', { hasText: 'kill-partition-leader was stopped.' }).waitFor({ timeout: 90_000 });
  await until('/api/v1/overview', isHealthy);
  assert.deepEqual(await topics(), earlier);
});

test('the groups of a topic have their lag over time', async () => {
  await needBilling();
  await page.goto('/topics/orders?tab=groups');
  await row('billing').getByRole('link').click();
  await page.getByRole('img', { name: /^Lag: now/ }).waitFor();
});

test('dead jobs run again after a dry run', async () => {
  await call('/api/v1/queues/mail/jobs?create=true', { jobs: [{ body: { to: 'ann' } }] });
  const { lease } = await call('/api/v1/queues/mail/take', { maxWaitMs: 10_000 });
  await call('/api/v1/queues/mail/fail', { lease, error: 'no disk space', dead: true });
  await page.goto('/jobs');
  await headline('1 dead job in 1 queue.');
  await until('/api/v1/overview', it => it.features.jobs && !it.features.moves);
  await page.getByRole('link', { name: 'mail', exact: true }).click();
  await page.getByRole('link', { name: /^Dead/ }).click();
  await row('no disk space').waitFor();
  await button('Run dead jobs again…').click();
  await page.getByText('1 dead job will run again').waitFor();
  await button('Run again').click();
  await page.getByText('There are no jobs in this state.').waitFor();
});

test('the pages about access explain how to turn on security', async () => {
  await page.goto('/users');
  for (const path of ['/users', '/permissions', '/quotas', '/audit']) {
    await visit(path);
    await page.locator('main').getByText('dmq up --secure').waitFor();
  }
  await checkPage(page, 'no audit log');
  await page.keyboard.press('Control+k');
  await page.keyboard.type('kill-contr');
  await page.getByRole('option', { name: 'kill-controller drill' }).click();
  await page.waitForURL('/drills');
});

test('a counter is changed from the page', async () => {
  await call('/api/v1/kv/keys/visits', { add: 41 });
  await page.goto('/');
  await page.locator('.rail').getByRole('link', { name: 'Keys' }).click();
  await row('visits').getByRole('button', { name: 'Add…' }).click();
  await button('Add').click();
  await page.getByText('visits is 42.').waitFor();
});

test('short values are complete, also next to a long one', async () => {
  for (const [key, value] of [
    ['fit/flag', true],
    ['fit/rate', 1.08],
    ['fit/text', 'x'.repeat(500)],
  ])
    await call(`/api/v1/kv/keys/${key}`, { value }, 'PUT');
  await page.goto('/keys');
  await row('fit/text').waitFor();
  await checkPage(page, 'keys with a long value');
});

test('the list of topics has groups, lag and retention, and hides internal topics', async () => {
  await needBilling();
  await page.goto('/topics');
  await row('orders').getByRole('link', { name: 'billing' }).waitFor();
  await row('orders').getByText('7 days').waitFor();
  await page.waitForFunction(() => {
    const total = document.querySelector('.rail a[href="/topics"] .note').textContent;
    return (
      document.querySelector('main .answer p').textContent.startsWith(`${total} topic`) &&
      String(document.querySelectorAll('main tbody tr').length) === total
    );
  });
  assert.equal(await row('__consumer_offsets').count(), 0);
  await page.getByLabel(/Show \d+ internal topic/).check();
  await row('__consumer_offsets').getByText('compacted').waitFor();

  const { highWatermark } = await call('/api/v1/topics/orders/partitions/0/records?offset=earliest&maxRecords=1');
  await until(
    '/api/v1/lists/partitions?topic=orders',
    logs => logs[0]?.highWatermark === highWatermark && logs[0].sizeBytes > 0,
  );
  await visit('/topics/orders?tab=partitions');
  await page
    .locator('main tbody tr:first-child td:nth-child(3)', { hasText: new RegExp(`^${highWatermark}$`) })
    .waitFor();
  await visit('/brokers');
  await row('101')
    .getByText(/B of [\d.,]+ \wB$/)
    .waitFor();
});

test('all pages are accessible in both themes and fit on a phone', async () => {
  await needBilling();
  const paths = [
    '/topics',
    '/groups',
    '/clients',
    '/brokers',
    '/brokers/101',
    '/quorum',
    '/jobs',
    '/jobs/mail',
    '/keys',
    '/timeline',
    '/report',
    '/drills',
    '/logs',
  ];
  const tabs = ['records', 'producers', 'groups', 'partitions', 'settings', 'history'].map(
    tab => `/topics/orders?tab=${tab}`,
  );
  await call('/api/v1/kv/keys/app/db', { value: { host: 'db1' } }, 'PUT');
  await page.goto('/');
  await headline(/./);
  for (const path of [...paths, ...tabs]) {
    await visit(path);
    await page.waitForFunction(() => !/Loading…|Reading the history…/.test(document.querySelector('main').textContent));
    await checkPage(page, path);
  }
});

test('without a majority or a broker, pages show everything else', async t => {
  await needBilling();
  const { nodes } = await call('/api/v1/overview');
  const [leader, follower] = nodes.sort((a, b) => Number(b.state === 'LEADER') - Number(a.state === 'LEADER'));
  const majority = pidsOf([leader, follower].map(node => `metadata-${node.nodeId}`));
  const broker = pidsOf(['broker-102']);
  const send = (signal, pids) => pids.forEach(pid => process.kill(pid, signal));
  t.after(() => send('SIGCONT', [...majority, ...broker]));

  await page.goto('/quorum');
  await page.getByText('3 of 3 metadata nodes respond').first().waitFor();
  send('SIGSTOP', majority);
  await headline(/^There is no controller/);
  await visit('/topics');
  await row('orders').waitFor();
  await visit('/');
  await page
    .getByText(/There is no controller: 1 of 3 metadata nodes responds/)
    .first()
    .waitFor();
  await row('billing').waitFor();
  send('SIGCONT', majority);
  await visit('/quorum');
  await page.getByText('3 of 3 metadata nodes respond').first().waitFor();

  send('SIGSTOP', broker);
  await visit('/brokers');
  await headline(/^2 of 3 brokers are online/);
  await visit('/groups');
  await row('billing').waitFor();
  send('SIGCONT', broker);
  await until('/api/v1/overview', isHealthy);
});

test('a hung broker removes only its own figures', async t => {
  await needBilling();
  await until('/api/v1/lists/groups?filter=billing', ({ rows }) => rows.length && !rows[0].isOutdated);
  await page.goto('/');
  await row('billing').waitFor();
  const { groups, nodes } = await until(
    '/api/v1/overview',
    it => isHealthy(it) && it.brokers.every(broker => broker.recordsIn != null),
  );
  const { coordinatorId: hung } = await call('/api/v1/groups/billing');
  // Without a majority, the broker stays ONLINE.
  const [leader, follower] = nodes.sort((a, b) => Number(b.state === 'LEADER') - Number(a.state === 'LEADER'));
  const pids = pidsOf([`metadata-${leader.nodeId}`, `metadata-${follower.nodeId}`, `broker-${hung}`]);
  t.after(() => pids.forEach(pid => process.kill(pid, 'SIGCONT')));
  pids.forEach(pid => process.kill(pid, 'SIGSTOP'));

  await page.getByText(`The figures do not include broker ${hung}.`).waitFor();
  await row('billing')
    .getByText(/\(\d+ s ago\)/)
    .waitFor();
  await until(
    '/api/v1/overview',
    ({ brokers, throughput }) =>
      throughput.isPartial && brokers.every(it => (it.brokerId === hung ? it.isSilent : it.recordsIn != null)),
  );
  await page.locator('.plot .partial').first().waitFor({ state: 'attached' });
  // The other brokers may stop coordinating without a controller, but no group disappears.
  assert.ok((await call('/api/v1/lists/groups')).total >= groups.total);
  await visit('/brokers');
  await row('no response')
    .getByRole('link', { name: String(hung) })
    .waitFor();
  await visit('/topics');
  await row('orders')
    .getByText(/ ago\)/)
    .waitFor();
  await checkPage(page, 'topics with a hung broker');
});
