/** Renders each page with example responses: `node --test crates/tools/console/tests/pages/`. */
import assert from 'node:assert/strict';
import { readFileSync } from 'node:fs';
import { beforeEach, test } from 'node:test';
import { install, textOf } from './dom.js';
import { overview, responses } from './examples.js';

const root = install();
const { render } = await import('../../assets/view.js');
const { app, resource } = await import('../../assets/state.js');
const { ApiError } = await import('../../assets/api.js');
const { frame } = await import('../../assets/frame.js');
const pages = Object.assign(
  {},
  ...(await Promise.all(
    [
      'overview',
      'topics',
      'topic',
      'groups',
      'group',
      'brokers',
      'quorum',
      'timeline',
      'past',
      'earlier',
      'drills',
      'logs',
      'connections',
      'jobs',
      'keys',
      'report',
    ].map(name => import(`../../assets/${name}.js`)),
  )),
);

/** The requests of the current test. */
let requests = [];
globalThis.fetch = async (url, options = {}) => {
  requests.push({ url, ...options });
  const found = responses.find(([path]) => url.split('?')[0] === path);
  const [status, body] = found ? [200, found[1]] : [404, { code: 'NOT_FOUND', detail: `there is nothing at ${url}` }];
  return { ok: status === 200, status, text: async () => JSON.stringify(body), json: async () => body };
};

beforeEach(() => {
  requests = [];
  app.overview = structuredClone(overview);
  app.receivedAt = Date.now();
  app.session = { user: null, mustLogIn: false, readOnly: false, isLocal: true, version: '0.1.0' };
});

/** Opens a page and returns its text. */
async function show(page) {
  app.page = page;
  render(frame(page.view()), root);
  await page.refresh?.();
  render(frame(page.view()), root);
  assert.ok(page.command().curl.startsWith('curl'), page.command().curl);
  assert.ok(page.command().dmq.match(/^(dmq|echo|tail) /), page.command().dmq);
  return textOf(root);
}

const search = text => new URLSearchParams(text);
const links = () => [...root.elements()].map(element => element.getAttribute('href'));

test('the overview begins with an answer', async () => {
  const text = await show(pages.overviewPage());
  for (const part of [
    'Healthy. One consumer group is behind.',
    'worker-3 is stuck',
    'leads 45 partitions',
    '17,468',
    'Replicas of 5 partitions',
    '1 MB/s',
  ]) {
    assert.ok(text.includes(part), `${part} is missing in ${text}`);
  }
  assert.ok(links().includes('/groups/billing') && links().includes('/topics/orders'));
});

test('the first request of a list is the one that the console preloads', async () => {
  const server = readFileSync(new URL('../../src/server.rs', import.meta.url), 'utf8');
  for (const page of [pages.topicsPage(), pages.groupsPage()]) {
    await page.refresh();
    const { url, headers } = requests.at(-1);
    assert.ok(server.includes(`"<${url}>;`), url);
    assert.deepEqual(headers, {});
  }
});

test('partial totals say so, and old values show their age', async () => {
  const { brokers, groups, throughput, topics } = app.overview;
  Object.assign(brokers[1], { isSilent: true, recordsIn: null });
  Object.assign(groups.top[0], { isOutdated: true, measuredAt: overview.time - 45000 });
  throughput.isPartial = topics.top[0].isPartial = true;
  const text = await show(pages.overviewPage());
  for (const part of ['The figures do not include broker 102.', 'no response', '72 s (45 s ago)', '≥ 104 GB'])
    assert.ok(text.includes(part), `${part} is missing in ${text}`);
});

test('the retention combines three settings', () => {
  const text = (policy, ms, size) =>
    pages.retention({ 'cleanup.policy': policy, 'retention.ms': ms, 'retention.bytes': size });
  assert.equal(text('delete', '604800000', '-1'), '7 days');
  assert.equal(text('delete', '-1', '-1'), 'forever');
  assert.equal(text('compact', '1000', '5'), 'compacted');
  assert.equal(text('compact,delete', '604800000', '1000000000'), 'compacted, 7 days or 1 GB per partition');
  assert.equal(text(), null);
});

test('an empty cluster shows the first steps', async () => {
  app.overview = {
    ...overview,
    problems: [],
    topics: { total: 0, partitions: 0, underReplicated: 0, offline: 0, top: [] },
  };
  const text = await show(pages.overviewPage());
  assert.ok(
    text.includes('Your cluster is ready for its first record.') &&
      text.includes('KafkaProducer(bootstrap_servers="localhost:10192"'),
    text,
  );
});

test('a problem does not hide the first steps', async () => {
  const problems = [
    {
      kind: 'DISK_FULL',
      severity: 'ERROR',
      subject: 'broker 101',
      text: 'broker 101: the disk is almost full',
      next: ['df -h'],
    },
  ];
  app.overview = {
    ...overview,
    problems,
    topics: { total: 0, partitions: 0, underReplicated: 0, offline: 0, top: [] },
  };
  const text = await show(pages.overviewPage());
  for (const part of ['Broker 101: the disk is almost full.', 'Or use your own client', 'checkout-7 at 10.0.4.21'])
    assert.ok(text.includes(part), `${part} is missing in ${text}`);
});

test('records are text, never markup', async () => {
  const page = pages.topicPage('orders', search(''));
  const text = await show(page);
  assert.ok(text.includes('orders receives 1,240 records per second and retains them for 24 h.'), text);
  assert.ok(text.includes('<img src=x onerror=alert(1)>') && text.includes('"total": 12.50'), text);
  assert.ok(![...root.elements()].some(element => element.tag === 'img'));
});

test('a link selects a record', async () => {
  const page = pages.topicPage('orders', search('partition=0&offset=7'));
  await show(page);
  // The record is known now, and its writer was requested.
  await new Promise(resolve => setTimeout(resolve));
  const text = await show(page);
  for (const part of [
    'checkout-7 at 10.0.4.21, User:alice, librdkafka/2.6.0',
    'Received by broker 101',
    'Confirmed by follower 103+2.1 ms',
    'Committed+4.2 ms',
    'billinghas read it',
  ])
    assert.ok(text.includes(part), text);
  assert.ok(text.includes('orders-0, offset 7') && text.includes('source') && text.includes('Produce again…'), text);
});

test('the other parts of a topic are shown', async () => {
  assert.ok((await show(pages.topicPage('orders', search('tab=partitions')))).includes('not in sync: 103'));
  const producers = await show(pages.topicPage('orders', search('tab=producers')));
  for (const part of ['checkout-7 at 10.0.4.21, librdkafka/2.6.0', 'Brokers without a response: 103'])
    assert.ok(producers.includes(part), producers);
  assert.ok((await show(pages.topicPage('orders', search('tab=groups')))).includes('billing72 s25'));
  assert.ok((await show(pages.topicPage('orders', search('tab=settings')))).includes('retention.ms'));
  assert.ok((await show(pages.topicPage('orders', search('tab=history')))).includes('retention.ms 7 d → 1 d'));
});

test('a group shows why it is behind', async () => {
  const text = await show(pages.groupPage('billing'));
  for (const part of [
    'because member worker-3 is stuck.',
    'It has not committed orders:1',
    'more members than partitions',
    'Generation 14 with 2 members',
    'Lag over time',
    'Lag by partition',
    'not assigned',
    '72 s',
    'unknown',
  ])
    assert.ok(text.includes(part), `${part} is missing in ${text}`);
});

test('only the explanation of a group names a record or a transaction', async t => {
  const [, group] = responses.find(([path]) => path === '/api/v1/groups/billing');
  const { explanation, members } = group;
  t.after(() => Object.assign(group, { explanation, members }));
  group.members = [];
  assert.match(await show(pages.groupPage('billing')), /Skip this record/);
  assert.ok(links().includes('/topics/orders?partition=1&offset=90'));
  Object.assign(group, { members, explanation: { ...explanation, record: undefined, transactionalId: 'refund 7' } });
  assert.doesNotMatch(await show(pages.groupPage('billing')), /Skip this record|View the record/);
  assert.ok(links().includes('/transactions?filter=refund+7'));
});

test('problems have their resource, their runbook and their cause', async () => {
  app.overview.problems.push({ kind: 'NEW_KIND', severity: 'ERROR', subject: 'x', text: 'x is new', next: [] });
  assert.match(
    await show(pages.overviewPage()),
    /Runbook: docs\/operate\/runbooks.md#broker-demoted.*As a result: Writes to orders.*x is new\./s,
  );
  assert.ok(links().includes('/transactions?filter=refund-batch-7'));
  assert.match(await show(pages.brokerPage('101')), /with an outage\..*1 partition of clicks/s);
});

test('the sidebar lists features that are in use or have a problem', async () => {
  await show(pages.quorumPage(search('')));
  assert.deepEqual(
    ['/schemas', '/transactions', '/moves', '/mirrors', '/users'].filter(path => links().includes(path)),
    ['/schemas', '/transactions'],
  );
});

test('the parts of a write and the links are shown, or are unknown', async () => {
  const text = await show(pages.brokersPage());
  for (const part of [
    /Write to 101\s*2.4 ms, p99 4.1 ms\s*leader 101\s*1.2 ms\s*follower 102\s*60 ms\s*≤ 8 ms\s*follower 103\s*unknown\s*unknown/,
    /8 ms\s*10 % lost\s*unknown\s*silent for 4.0 s/,
    /Stopping broker 101 causes an outage: 1 partition of clicks/,
  ])
    assert.match(text, part);
});

test('a streams group shows its tasks, or why it is not ready', async () => {
  for (const [name, parts] of [
    ['counts', ['Streams group, generation 3', 'Standby tasks', '5f0c1e7a/1', '0_0–1, 0_3']],
    [
      'joins',
      [
        'its source topic refunds does not exist.',
        'Create it, or correct',
        'Missing source topics',
        'dmq topic create refunds',
      ],
    ],
  ]) {
    const text = await show(pages.groupPage(name));
    for (const part of parts) assert.ok(text.includes(part), `${part} is missing in ${text}`);
  }
});

test('lists, brokers, quorum and timeline are shown', async () => {
  for (const [page, parts] of [
    [pages.topicsPage(), ['1 topic', 'orders', '104 GB', '72 s', 'billing', '24 h', 'in sync']],
    [pages.groupsPage(), ['1 group', 'billing', '72 s']],
    [pages.brokersPage(), ['2 of 3 brokers are online.', 'Do not stop broker 102.', 'OFFLINE', '46 GB of 270 GB']],
    [pages.brokerPage('102'), ['Do not stop broker 102 now.', 'log.retention.ms']],
    [
      pages.quorumPage(search('')),
      [
        'Node 1 took over in 14.6 ms after node 2 failed.',
        '2 of 3 metadata nodes respond.',
        'connection refused',
        'Election of node 1 in term 8',
        'no changes for 14.6 ms',
        'the port refuses connections',
      ],
    ],
    [
      pages.drillsPage(),
      [
        'kill-partition-leader passed.',
        '1,200 writes acknowledged. No guarantee was violated.',
        'No acknowledged write is lostkept',
        'writes continue31 ms',
        'Run…',
        'killed broker-102',
        'Longest wait',
        '33 ms',
      ],
    ],
    [
      pages.pastPage(search('version=48100')),
      [
        '1 of 2 brokers were online and 1 partition had no leader.',
        'orders1 partition without a leader; 1 partition, now 2',
        'One change earlier',
        'version 48,100',
        'Controller 2 failed, node 1 took over',
      ],
    ],
    [
      pages.connectionsPage(),
      [
        '3 clients connected.',
        '2 × unknown software',
        '1 × librdkafka/2.6.0',
        'checkout-7 at 10.0.4.21',
        '4.2 MB',
        '35 %',
        'Refused 120 times in 60 s: TOPIC_AUTHORIZATION_FAILED for the topic payroll',
      ],
    ],
    [pages.jobsPage(), ['2 dead jobs in 2 queues.', 'mail30207']],
    [
      pages.queuePage('mail', search('state=dead')),
      [
        'mail has 3 waiting jobs.',
        '7 done and 2 failed in the last minute.',
        'Dead2',
        'j1no disk space10 of 10',
        '{"to":"bob"}',
        'Run again…',
      ],
    ],
    [
      pages.keysPage(),
      [
        '3 keys',
        'Revision 48,200.',
        '2 kB of at most 256 MB, and 1 session',
        'visits41',
        'Add…',
        'app/db',
        '{"host":"db1"}',
        'until its session ends',
      ],
    ],
    [
      pages.reportPage(),
      [
        'Records written per second244',
        'Produce latency, p994 ms4 ms4 ms',
        'The controller changed once, which delayed metadata changes by up to 14.6 ms.',
        'In the period before, 0 brokers went offline',
        'Changes by people',
        'Settings of orders changed',
        'Brokers that were OFFLINE',
      ],
    ],
    [
      pages.logsPage(search('')),
      ['broker-101', 'WARN', 'broker: slow disk', 'Processes without a response: broker-102'],
    ],
    [
      pages.timelinePage(),
      [
        'Broker 103 is OFFLINE',
        'Broker 103 fell out of sync in partition orders:0',
        'Controller 2 failed, node 1 took over',
        'Group billing rebalanced',
        'User:alice at 10.0.4.17',
      ],
    ],
  ]) {
    const text = await show(page);
    for (const part of parts) assert.ok(text.includes(part), `${part} is missing in ${text}`);
  }
});

test('topics, groups and brokers are shown at an earlier time, which links keep', async () => {
  const at = overview.time - 1000;
  for (const [section, name, parts] of [
    ['topics', undefined, [', 1 partition had no leader.', 'orders']],
    [
      'topics',
      'orders',
      ['orders had 1 partition, and 1 partition had no leader.', 'used the settings of the brokers'],
    ],
    ['topics', 'later', ['there was no topic later.']],
    ['brokers', undefined, ['1 of 2 brokers were online.']],
    ['brokers', '102', ['broker 102 was OFFLINE.']],
    ['groups', undefined, ['the highest lag was 4.0 s, in billing.']],
    ['groups', 'billing', ['billing was 4.0 s behind.']],
  ]) {
    const text = await show(pages.earlierPage(section, name, at));
    for (const part of parts) assert.ok(text.includes(part), `${part} is missing in ${text}`);
  }
  for (const link of [`/topics?at=${at}`, `/logs?until=${at}`, '/groups/billing'])
    assert.ok(links().includes(link), link);
  assert.ok(
    (await show(pages.earlierPage('groups', 'billing', at + 600_000))).includes('the lag of billing was not recorded.'),
  );
});

test('a drill is one row of the timeline, and not its headline', async () => {
  app.overview.problems[0].value = 72000;
  const text = await show(pages.timelinePage());
  for (const part of [
    'Drill kill-broker passed',
    '−retention.ms 7 d+retention.ms 1 d',
    'because member worker-3 is stuck',
  ])
    assert.ok(text.includes(part), `${part} is missing in ${text}`);
  assert.ok(!text.includes('Broker 102 is OFFLINE') && !/Last event at [^.]*Drill/.test(text), text);
});

test('a report covers the period in its address', async () => {
  const period = (from, to) => show(pages.reportPage(search(`from=${overview.time - from}&to=${overview.time - to}`)));
  const outage = await period(2500, 1500);
  assert.ok(
    outage.includes('1 broker went offline, but') && outage.includes('0.5 s') && !outage.includes('Changes by people'),
    outage,
  );
  const earlier = await period(7200e3, 3700e3);
  assert.ok(
    earlier.includes('All brokers were online') &&
      earlier.includes('The controller did not change') &&
      !earlier.includes('Throughput'),
    earlier,
  );
});

test('a running drill shows the outage so far', async t => {
  const [, { runs }] = responses.find(([path]) => path === '/api/v1/drills');
  const failover = {
    fromMs: -50,
    toMs: 900,
    partitions: [{ partition: 0, isAffected: true, longestMs: 2, records: [[-20, -18]] }],
  };
  runs.unshift({
    id: 3,
    drill: 'pause-partition-leader',
    times: 1,
    startedAt: overview.time,
    messages: [],
    outage: { outageMs: 400, isOver: false, failover },
  });
  t.after(() => runs.shift());
  const text = await show(pages.drillsPage());
  for (const part of ['Producers have been waiting for 0.4 s.', 'Stop drill', 'Longest wait0 0.4 s'])
    assert.ok(text.includes(part), `${part} is missing in ${text}`);
});

test('a redrive begins with a dry run', async () => {
  const action = pages.redrive('mail');
  const effect = await action.preview({ error: 'disk' });
  assert.deepEqual(
    requests.map(it => [it.url, JSON.parse(it.body)]),
    [['/api/v1/queues/mail/redrive', { errorContains: 'disk', dryRun: true }]],
  );
  render(effect, root);
  assert.equal(textOf(root), '2 dead jobs will run again: j1, j2.');
  assert.equal(action.command({ error: 'disk' }).dmq, 'dmq job redrive mail --error disk --execute');
  assert.equal(await action.submit({ error: '' }), '2 jobs will run again.');
  assert.deepEqual(JSON.parse(requests.at(-1).body), { dryRun: false });
});

test('a user without a permission sees no false alarm, and does not fill the audit log', async () => {
  app.session.user = 'eve';
  app.overview = {
    ...overview,
    answer: null,
    quorumSummary: null,
    problems: [],
    nodes: [{ url: 'http://localhost:9091', error: 'denied' }],
  };
  const text = await show(pages.overviewPage());
  assert.ok(!text.includes('does not work') && text.includes('curl -u eve -s '), text);
  assert.ok((await show(pages.quorumPage(search('')))).includes('dmq allow eve monitor'));
  let attempts = 0;
  const denied = resource(async () => {
    attempts++;
    throw new ApiError('denied', 'PERMISSION_DENIED', 403);
  });
  await denied.refresh();
  await denied.refresh();
  assert.equal(attempts, 1);
});

test('a link cannot add words to the command of a page', () => {
  const name = '1;id;#';
  const parameters = ['partition', 'offset', 'from', 'state', 'prefix', 'filter', 'version', 'until', 'period'];
  const searches = [...parameters, 'partition offset'].map(
    keys => new URLSearchParams(keys.split(' ').map(key => [key, name])),
  );
  const opened = searches.flatMap(it => [
    pages.topicPage(name, it),
    pages.queuePage(name, it),
    pages.keysPage(it),
    pages.logsPage(it),
    pages.reportPage(it),
    pages.timelinePage(it),
  ]);
  for (const page of [...opened, pages.brokerPage(name), pages.groupPage(name)]) {
    for (const command of Object.values(page.command()))
      assert.doesNotMatch(command.replace(/'[^']*'/g, ''), /;/, command);
    page.close?.();
  }
});

test('a page without responses names the problem', async () => {
  assert.ok(
    (await show(pages.topicPage('missing', search('')))).includes(
      'there is nothing at /api/v1/metadata/topics/missing',
    ),
  );
  app.overview = null;
  for (const page of [pages.overviewPage(), pages.brokersPage(), pages.brokerPage('1'), pages.quorumPage(search(''))])
    await show(page);
});
