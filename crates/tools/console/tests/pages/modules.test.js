/** Tests of the modules below the pages. */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { test } from 'node:test';
import { install, textOf } from './dom.js';

const root = install();
const { html, nothing, render, repeat, svg } = await import('../../assets/view.js');
const format = await import('../../assets/format.js');
const { area, ceiling, labels, line, replicas, timeTicks } = await import('../../assets/charts.js');
const { recordBody, resetBody } = await import('../../assets/actions.js');
const { restoreSettings } = await import('../../assets/settings.js');
const { forecast } = await import('../../assets/group.js');
const { fieldsOf, searchedField } = await import('../../assets/columns.js');
const { parseRecords, pretty, shown } = await import('../../assets/decoding.js');
const { difference } = await import('../../assets/difference.js');
const { entries } = await import('../../assets/quorum.js');
const { summarize } = await import('../../assets/report.js');
const { newestFirst, partitionOfKey, search } = await import('../../assets/search.js');
const { guarantees, headline, verdict } = await import('../../assets/drills.js');
const { elections, lanes, messages } = await import('../../assets/elections.js');
const { eventSource, mergeEvents, mergeRebalances, rebalanceEvent } = await import('../../assets/events.js');
const { eventsNear, lastEvent } = await import('../../assets/past.js');
const { paths } = await import('../../assets/failover.js');
const { auditLog, combined } = await import('../../assets/audit.js');
const { limitText } = await import('../../assets/quotas.js');
const { bestMatches, subjectOf } = await import('../../assets/palette.js');
const { keyPath, valueJson } = await import('../../assets/keys.js');
const { timeLeft } = await import('../../assets/moves.js');
const { heldGroups } = await import('../../assets/transactions.js');
const { stateOf } = await import('../../assets/mirrors.js');
const { localRetention } = await import('../../assets/tiers.js');
const { ApiError, path, query } = await import('../../assets/api.js');
const { failure } = await import('../../assets/refusal.js');
const { change } = await import('../../assets/state.js');
const { setPassword } = await import('../../assets/users.js');

test('rows keep their elements when the order changes', () => {
  const show = keys =>
    render(
      html`<ul>
        ${repeat(
          keys,
          key => key,
          key => html`<li id=${key}>${key}</li>`,
        )}
      </ul>`,
      root,
    );
  const items = () => [...root.elements()].filter(element => element.tag === 'li');
  show(['a', 'b', 'c']);
  for (const keys of [['c', 'a', 'b'], ['d', 'b'], [], ['b', 'a']]) {
    show(keys);
    assert.deepEqual(items().map(textOf), keys);
  }
  show(['c', 'a', 'b']);
  const second = items();
  show(['b', 'c', 'x', 'a']);
  assert.deepEqual(
    [1, 3, 0].map(i => items()[i]),
    second,
  );
});

test('values change in place and are never markup', () => {
  const show = (name, text, value) =>
    render(
      html`<p class=${name} ?hidden=${!text} .title=${text} style=${`width:${value}%`}>
        ${text}<svg>${svg`<path d=${value}/>`}</svg>
      </p>`,
      root,
    );
  show('a', '<b>x</b>', 1);
  const [paragraph, , drawing] = root.elements();
  show(nothing, '', 2);
  assert.equal([...root.elements()][0], paragraph);
  assert.equal(paragraph.getAttribute('class'), null);
  assert.equal(paragraph.getAttribute('hidden'), '');
  assert.deepEqual([paragraph.style.cssText, drawing.getAttribute('d')], ['width:2%', '2']);
  show('a', '<b>x</b>', 1);
  assert.equal(textOf(paragraph), '<b>x</b>');
  assert.throws(() => render(html`<p class="a ${1}"></p>`, root), /only name=/);
});

test('numbers and times are short', () => {
  assert.deepEqual([0, 0.44, 4.123, 42.55, 1240.4, null].map(format.short), ['0', '0.44', '4.1', '42.5', '1,240', '–']);
  assert.deepEqual([0, 999, 1000, 104e9, 5e18].map(format.bytes), ['0 B', '999 B', '1 kB', '104 GB', '5,000 PB']);
  assert.deepEqual([4.1, 400, 42000, 300000, 86400000, 604800000].map(format.duration), [
    '4.1 ms',
    '0.4 s',
    '42 s',
    '5 min',
    '24 h',
    '7 days',
  ]);
  assert.equal(format.ranges([3, 0, 1, 2, 7]), '0–3, 7');
  assert.equal(format.shell("it's"), "'it'\\''s'");
});

test('a quoted name is one argument and contains no keys for the terminal', () => {
  for (const name of ['', 'a b', "it's $(id) `id` \\", 'two\nlines', "\x03id\r'\\n", '\x1b[201~\tf', 'ä\x7f\x9b1']) {
    assert.doesNotMatch(format.shell(name) + change('PUT', '/', { name }, '').curl, /(?!\n)\p{Cc}/u);
    assert.equal(
      execFileSync('bash', ['-c', `printf '[%s]' ${format.shell(name)}`], { encoding: 'utf8' }),
      `[${name}]`,
    );
  }
});

test('a name in a refusal cannot pass for the command that grants the permission', () => {
  const commands = name => {
    const solution = ['Read', 'Write']
      .map(operation => `\`dmq acl add eve ${operation} --key '${name}'\``)
      .join(' and ');
    const message = `you lack the permission for Read and Write on key \`${name}\`; an administrator can add it with ${solution}`;
    render(failure(new ApiError(message, 'PERMISSION_DENIED', 403)), root);
    return [...root.elements()].filter(element => element.tag === 'pre').map(textOf);
  };
  assert.match(commands('a')[0], /^dmq acl add eve Read --key 'a'\sdmq acl add eve Write --key 'a'$/);
  for (const name of [
    'x; an administrator can add it with `id`',
    'x`; an administrator can add it with `dmq down',
    'x` and `dmq down #',
  ]) {
    assert.deepEqual(commands(name), [], name);
  }
});

test('the name of a new user has no type', async () => {
  for (const user of ['User:ann', 'Role:ops'])
    await assert.rejects(setPassword().submit({ user, password: '' }), /Enter the name without/);
});

test('bytes are decoded as text or as hexadecimal digits', () => {
  const encode = bytes => ({ base64: Buffer.from(bytes).toString('base64') });
  assert.equal(format.decode(null), null);
  assert.deepEqual(format.decode(encode('é')), { text: 'é', size: 2, isBinary: false });
  assert.deepEqual(format.decode(encode([255, 0])), { text: 'ff 00', size: 2, isBinary: true });
  const long = format.decode(encode('é'.repeat(1000)), 10);
  assert.deepEqual(long, { text: 'ééé', size: 2000, isBinary: false });
  assert.equal(format.decode(encode('aé'.repeat(1000)), 4).text, 'aé');
  assert.equal(format.decode(encode('aaé'.repeat(1000)), 4).text, 'aa');
});

test('a map of replicas is drawn once', () => {
  const map = {
    topics: [
      ['orders', 2],
      ['', 3],
    ],
    brokers: [[101, '33222']],
  };
  const drawing = replicas(map);
  assert.equal(replicas(map), drawing);
  assert.notEqual(replicas({ ...map }), drawing);
  render(drawing, root);
  const [first] = root.elements();
  render(drawing, root);
  assert.equal([...root.elements()][0], first);
});

test('missing values interrupt a line', () => {
  assert.equal(line([0, 10, null, 5], 10), 'M0.00 100.00L33.33 0.00M100.00 50.00');
  assert.equal(area([null, 10, 10, null], 10), 'M33.33 100L33.33 0.00L66.67 0.00L66.67 100z');
  assert.deepEqual([0, 3, 10, 4321].map(ceiling), [1, 4, 10, 5000]);
});

test('decoded records keep all digits, and other records their bytes', () => {
  const value = String.raw`{"value":[9007199254740993,12.50,{"key":"\"}"}],"base64":"!"}`;
  const headers = '[{"key":"value","value":{"a":1.0}},{"key":"b","value":{"base64":"/w=="}},{"key":"c"}]';
  const {
    records: [first, second],
  } =
    parseRecords(`{"records":[{"key":7,"keyFormat":"decoded","value":${value},"valueFormat":"decoded","headers":${headers}},
    {"key":"é","keyFormat":"text","value":"\\u0000\\u0007{}","valueFormat":"text"}],"nextOffset":2}`);
  assert.deepEqual(
    [first.key, first.value, ...first.headers.map(it => it.value)].map(it => shown(it)?.text),
    ['7', value, '{"a":1.0}', 'ff', undefined],
  );
  assert.deepEqual([shown(first.value).isPlain, first.headers[0].key], [false, 'value']);
  assert.deepEqual(shown(second.key), { text: 'é', size: 2, isBinary: false, isPlain: true });
  assert.deepEqual(shown(second.value), { text: String.raw`\x00\x07{}`, size: 4, isBinary: false, isPlain: false });
});

test('a difference has the changed lines and their surroundings', () => {
  const signs = { same: '', removed: '-', added: '+', skipped: '' };
  const changes = (old, now) =>
    difference(old.replaceAll(' ', '\n'), now.replaceAll(' ', '\n'))
      .map(it => signs[it.kind] + it.text)
      .join(' ');
  assert.equal(changes('a b c d e f g', 'a b c d e x g, h'), '… c d e -f +x g, +h');
  assert.equal(changes('a b', 'a b'), '');
  const many = name => Array.from({ length: 3000 }, (_, i) => name + i).join('\n');
  assert.equal(difference(many('a'), many('b')).length, 6000);
});

test('records keep the text of their values', () => {
  assert.equal(
    recordBody({ key: 'a"b', value: '{"total": 12.50}' }),
    '{"records": [{"key": "a\\"b", "value": {"total": 12.50}}]}',
  );
  assert.equal(recordBody({ key: '', value: '{broken' }), '{"records": [{"value": "{broken"}]}');
  assert.equal(
    pretty('{"a":12.50,"b":[],"c":["x:,",{}]}'),
    '{\n  "a": 12.50,\n  "b": [],\n  "c": [\n    "x:,",\n    {}\n  ]\n}',
  );
});

test('keys and their values keep their text', () => {
  assert.equal(keyPath('app/a b?'), '/api/v1/kv/keys/app/a%20b%3F');
  assert.deepEqual([' 12.50 ', '{"a": 1}', 'alice', ''].map(valueJson), ['12.50', '{"a": 1}', '"alice"', '""']);
});

test('a change of settings can be undone', () => {
  const { dmq, curl } = restoreSettings({
    entry: { before: { a: '1', c: '3' }, after: { topicName: 'orders' } },
    settings: [
      { name: 'a', before: '1 ms', after: '2 ms' },
      { name: 'b', before: null, after: '1' },
      { name: 'c', before: '3', after: '3' },
    ],
  }).command({});
  assert.equal(dmq, 'dmq topic config orders -c a=1 --reset b');
  assert.ok(curl.includes('{"configs":{"a":"1","b":null}}'), curl);
  assert.ok(
    restoreSettings({
      entry: { before: null, after: {} },
      settings: [{ name: 'a', before: null, after: '2' }],
    }).command({}).dmq === 'dmq cluster config --reset a',
  );
});

test('offsets are reset to a place or by a number', () => {
  const values = { to: 'earliest', value: '', topic: '', partition: '' };
  assert.deepEqual(resetBody(values, true), { to: 'earliest', topics: undefined, dryRun: true });
  assert.deepEqual(resetBody({ to: 'shift', value: '-5', topic: 'orders', partition: '2' }, false), {
    to: { shift: -5 },
    topics: [{ topic: 'orders', partitions: [2] }],
    dryRun: false,
  });
  assert.throws(() => resetBody({ ...values, to: 'offset', value: 'x' }, true), /whole number/);
  assert.throws(() => resetBody({ ...values, to: 'offset' }, true), /whole number/);
});

test('the ends of logs show missing and uncommitted entries', () => {
  assert.deepEqual(entries({ lastLogIndex: 3, commitIndex: 2 }, 4), ['committed', 'committed', 'stored', 'missing']);
});

test('keys have the same partition as in Java', () => {
  const partition = text => partitionOfKey(new TextEncoder().encode(text), 0x7fffffff);
  // The hashes are from `UtilsTest.testMurmur2` in Apache Kafka.
  for (const [text, hash] of [
    ['21', -973932308],
    ['foobar', -790332482],
    ['a-little-bit-long-string', -985981536],
    ['abc', 479470107],
  ]) {
    assert.equal(partition(text), hash & 0x7fffffff, text);
  }
});

test('a search reads backwards and reports its progress', async () => {
  const encode = text => ({ base64: Buffer.from(text).toString('base64') });
  const end = 12000;
  const read = [];
  const sampled = [];
  globalThis.fetch = async url => {
    const { pathname, searchParams } = new URL(url, 'http://console');
    const partition = Number(pathname.split('/')[6]);
    const offset = searchParams.get('offset') === 'latest' ? end : Number(searchParams.get('offset'));
    const isSample = searchParams.get('maxRecords') === '1';
    // A response contains fewer records than requested.
    const length = Math.max(0, Math.min(end - offset, Number(searchParams.get('maxRecords')), 4000));
    const records = Array.from({ length }, (_, i) => ({
      partition,
      offset: offset + i,
      timestamp: offset + i,
      key: encode(`k${(offset + i) % 5000}`),
      value: encode('é'),
    })).filter(
      record =>
        isSample ||
        (searchParams.get('contains') === 'é' && record.key.base64 === encode(searchParams.get('key')).base64),
    );
    if (length) (isSample ? sampled : read).push(offset);
    return {
      ok: true,
      status: 200,
      text: async () =>
        JSON.stringify({ records, logStartOffset: 1000, highWatermark: end, nextOffset: offset + length }),
    };
  };
  const reports = [];
  await search({
    topic: 'orders',
    partitions: [3],
    key: 'k1500',
    text: 'é',
    signal: new AbortController().signal,
    report: progress => reports.push({ ...progress, matches: progress.matches.map(it => it.offset) }),
  });
  assert.deepEqual(read, [7000, 11000, 2000, 6000, 1000]);
  assert.deepEqual([...new Set(reports.map(it => it.scanned))], [0, 5000, 10000, 11000]);
  const { spans, ...last } = reports.at(-1);
  assert.deepEqual(last, {
    scanned: 11000,
    total: 11000,
    matches: [11500, 6500, 1500],
    partitions: [3],
    searchedFrom: new Map([[3, 1000]]),
  });
  assert.equal(sampled.length, 50, 'the histogram reads a fixed number of records');
  assert.equal(
    spans.reduce((sum, { first, next }) => sum + next.offset - first.offset, 0),
    11000,
  );
});

test('a report measures outages', () => {
  const entry = (time, kind, after, author = 'controller:1') => ({
    version: time,
    time,
    author,
    kind,
    subject: '',
    before: null,
    after,
  });
  const partitions = (...leaders) => ({
    topicName: 'orders',
    partitions: leaders.map((leader, id) => ({ id, leader })),
  });
  const found = summarize(
    [
      // The controller registers a broker before its first start.
      entry(1, 'BROKER_REGISTERED', { broker: { brokerId: 2, status: 'OFFLINE' } }),
      entry(2, 'BROKER_REGISTERED', { broker: { brokerId: 2, status: 'ONLINE' } }),
      entry(10, 'BROKER_STATUS_CHANGED', { brokerId: 1, status: 'OFFLINE' }),
      entry(10, 'PARTITIONS_CHANGED', partitions(null, 2)),
      entry(15, 'PARTITIONS_CHANGED', partitions(null, 2)),
      entry(30, 'PARTITIONS_CHANGED', partitions(2, null)),
      entry(40, 'BROKER_REGISTERED', { broker: { brokerId: 1, status: 'ONLINE' } }),
      entry(50, 'BROKER_STATUS_CHANGED', { brokerId: 1, status: 'OFFLINE' }),
      entry(60, 'TOPIC_DELETED', { topicName: 'old' }, 'User:alice at 10.0.0.7'),
    ],
    100,
  );
  assert.deepEqual(
    found.partitions.map(it => [it.name, it.count, it.total]),
    [
      ['orders:1', 1, 70],
      ['orders:0', 1, 20],
    ],
  );
  assert.deepEqual(found.brokers, [{ name: 'broker 1', count: 2, total: 80, longest: 50, last: 50 }]);
  assert.deepEqual(
    found.people.map(it => it.kind),
    ['TOPIC_DELETED'],
  );
});

test('a report counts the part of each outage that is in its period', () => {
  const entry = (time, kind, after) => ({
    version: time,
    time,
    author: 'controller:1',
    kind,
    subject: '',
    before: null,
    after,
  });
  const status = (time, brokerId, status) => entry(time, 'BROKER_STATUS_CHANGED', { brokerId, status });
  const found = summarize(
    [
      status(1, 1, 'OFFLINE'),
      status(2, 2, 'OFFLINE'),
      status(3, 2, 'ONLINE'),
      status(4, 3, 'OFFLINE'),
      entry(5, 'BROKER_REMOVED', { brokerId: 3 }),
      entry(6, 'PARTITIONS_CHANGED', { topicName: 'old', partitions: [{ id: 0, leader: null }] }),
      entry(60, 'TOPIC_DELETED', { topicName: 'old' }),
      status(150, 1, 'ONLINE'),
    ],
    100,
    50,
  );
  assert.deepEqual(
    [...found.brokers, ...found.partitions].map(it => [it.name, it.total]),
    [
      ['broker 1', 50],
      ['old:0', 10],
    ],
  );
});

test('a drill absorbs only the elections that it has caused', () => {
  const [caused, real, later] = [
    [2, 150],
    [3, 160],
    [2, 300],
  ].map(([former, time]) => ({ former, time }));
  const events = mergeEvents(
    [{ time: 100, drill: { startedAt: 100, endedAt: 200, nodes: [2] } }],
    [[later, real, caused]],
  );
  assert.deepEqual(
    events.map(it => it.time),
    [300, 160, 100],
  );
  assert.deepEqual(events[2].details, [caused]);
});

test('a rebalance is read from a line of a log file', () => {
  const [event] = rebalanceEvent({
    process: 'broker-101',
    time: 1,
    message: 'new event="group.generation" group="a \\" members=9" generation=4 members=1',
  });
  assert.deepEqual([event.text, event.note], ['Group a " members=9 rebalanced', 'generation 4 with 1 member']);
  assert.deepEqual(rebalanceEvent({ process: 'broker-101', time: 1, message: 'slow disk' }), []);
});

test('repeated rebalances of a group are one row', () => {
  const events = [
    ['a', 900],
    ['b', 899],
    ['a', 895],
    ['a', 800],
    ['a', 100],
  ].map(([text, seconds]) => ({ text, time: seconds * 1000, note: '' }));
  assert.deepEqual(
    mergeRebalances(events).map(it => it.text),
    ['a 3 times', 'b', 'a'],
  );
});

test('fields keep their digits, and a search names its field', () => {
  const row = {
    key: null,
    value: { text: '{"id":9007199254740993,"a":{"b":["x 1",12.50]}}' },
    headers: [{ key: 'h', value: null }],
  };
  assert.deepEqual(Object.fromEntries(fieldsOf(row)), {
    'value.id': '9007199254740993',
    'value.a.b.0': 'x 1',
    'value.a.b.1': '12.50',
    'header.h': 'null',
  });
  assert.deepEqual(
    ['value.id >= 5', 'x 1', 'value=1', ''].map(text => searchedField(text, [row])),
    ['value.id', 'value.a.b.0', undefined, undefined],
  );
});

test('a minute is explained by its failures', () => {
  const event = (seconds, state, isRoutine = false) => ({ time: seconds * 1000, state, isRoutine });
  const events = [
    event(70, 'bad'),
    event(50, 'bad'),
    event(9, 'ok'),
    event(5, 'ok'),
    event(2, 'ok'),
    event(1, 'ok', true),
    event(-5, 'bad'),
  ];
  assert.deepEqual(
    eventsNear(events, 0).map(it => it.time / 1000),
    [2, 5, 50],
  );
});

test('changes are in the order of their versions if their times go backwards', () => {
  const entry = (version, time) => ({ firstVersion: version, version, time, state: 'ok' });
  const rebalance = { time: 3000, state: 'ok', isRoutine: true };
  const events = eventSource().merge([entry(8, 4000), entry(7, 2000), entry(6, 2001)], [[rebalance]]);
  assert.deepEqual(
    events.map(it => it.version),
    [8, undefined, 7, 6],
  );
  assert.deepEqual(
    eventsNear(events, 0).map(it => it.version),
    [6, 7, 8],
  );
  assert.equal(events[lastEvent(events, 6, 2001)].version, 6);
});

test('the records of a partition are in the order of their offsets if their timestamps go backwards', () => {
  const record = (partition, offset, timestamp) => ({ partition, offset, timestamp });
  const sorted = newestFirst([record(0, 1, 30), record(0, 2, 10), record(1, 1, 20), record(1, 2, 40)]);
  assert.deepEqual(
    sorted.map(it => `${it.partition}:${it.offset}`),
    ['1:2', '0:2', '1:1', '0:1'],
  );
});

test('elections are in the order of their terms if the clocks of the nodes differ', () => {
  const committed = (timeUs, term) => ({ id: 1, timeUs, nodeId: term, term, kind: 'TERM_COMMITTED' });
  assert.deepEqual(
    elections([committed(10, 3), committed(20, 2)]).map(it => it.term),
    [3, 2],
  );
});

test('times and questions are understood', () => {
  const now = new Date(2026, 11, 18, 12, 30).getTime();
  const at = (day, ...time) => new Date(2026, 11, day, ...time).getTime();
  assert.deepEqual(
    ['12:03', '9:05:20', '23:00', '2026-12-01 12:03', '25:00', '102', ''].map(text => format.parseMoment(text, now)),
    [at(18, 12, 3), at(18, 9, 5, 20), at(17, 23, 0), at(1, 12, 3), NaN, NaN, NaN],
  );
  assert.deepEqual(
    ['why is billing behind?', 'may i restart 102', 'what happened at 12:03', 'slow', 'my group'].map(subjectOf),
    ['billing', '102', '12:03', 'slow', 'my'],
  );
  for (const length of [20e3, 100e3, 900e3, 3600e3])
    assert.ok([3, 4, 5, 6].includes(timeTicks(now, length).length), `${length} ms`);
});

test('only records that were in flight during an outage have waited', () => {
  const records = [
    [-9, -7],
    [-1, 30],
    [10, 31],
    [40, 42],
  ];
  const lines = path => path.split('M').length - 1;
  const { sent, waited, end } = paths({ isAffected: true, records }, ms => ms);
  assert.deepEqual([lines(sent), lines(waited), end], [2, 2, 31]);
  assert.equal(paths({ isAffected: false, records }, ms => ms).waited, '');
});

test('a drill has a verdict only with a report', () => {
  assert.deepEqual(
    [{}, { endedAt: 1 }, { endedAt: 1, report: { verdict: 'FAIL' } }].map(run => verdict(run).text),
    ['running', 'no result', 'failed'],
  );
  const report = {
    verdict: 'PASS',
    timings: { "producers' outage": { p50Ms: 31 } },
    lost: ['a'],
    records: [{ lost: ['b'], reordered: [] }],
    checks: { 'reads continue': { passed: 0, failed: 1, example: 'timeout' } },
  };
  assert.deepEqual(
    guarantees(report).map(it => [it.text, it.failed, it.example]),
    [
      ['No acknowledged write is lost', 2, 'a'],
      ['Records of a producer keep their order', 0, ''],
      ['Reads continue', 1, 'timeout'],
    ],
  );
  assert.equal(
    headline({ drill: 'kill-broker', endedAt: 1, report }),
    'kill-broker passed. Producers could write again after 31 ms.',
  );
});

test('an election ends with the first committed entry', () => {
  const event = (timeUs, nodeId, term, kind, peer) => ({ id: timeUs, timeUs, nodeId, term, kind, peer });
  const found = elections([
    event(1, 1, 1, 'TERM_COMMITTED'),
    event(2, 2, 1, 'LEADER_FOLLOWED', 1),
    event(100, 3, 1, 'LEADER_LOST', 1),
    event(110, 2, 1, 'LEADER_LOST', 1),
    event(120, 3, 2, 'VOTE_REQUESTED', 2),
    event(150, 3, 2, 'TERM_COMMITTED'),
    event(160, 2, 3, 'VOTE_REQUESTED', 3),
  ]);
  assert.deepEqual(
    found.map(({ term, leader, former, from, to }) => [term, leader, former, from, to]),
    [
      [2, 3, 1, 100, 150],
      [1, 1, undefined, 1, 1],
    ],
  );
});

test('an election is drawn with its messages', () => {
  const event = (timeUs, nodeId, kind, peer) => ({ id: timeUs, timeUs, nodeId, term: 2, kind, peer });
  const events = [
    event(0, 3, 'LEADER_LOST', 1),
    event(1, 3, 'PRE_VOTE_REQUESTED', 2),
    event(2, 2, 'PRE_VOTE_GRANTED', 3),
    event(3, 3, 'VOTE_REQUESTED', 1),
    event(4, 3, 'VOTE_REQUESTED', 2),
    event(5, 2, 'VOTE_GRANTED', 3),
    event(6, 3, 'ELECTED'),
  ];
  assert.deepEqual(lanes({ former: 1, leader: 3, events }), [1, 3, 2]);
  assert.deepEqual(
    messages(events).map(([start, end]) => [start.timeUs, end.timeUs]),
    [
      [1, 2],
      [4, 5],
      [5, 6],
    ],
  );
});

test('problems have labels first, and labels do not overlap', () => {
  const marker = (time, state) => ({ time, state, text: '', note: '' });
  const found = labels(
    [marker(10, 'ok'), marker(20, 'bad'), marker(50, 'ok'), marker(60, 'ok'), marker(95, 'warn')],
    time => time,
  );
  assert.deepEqual(
    found.map(({ marker, left, isLast }) => [marker.time, left, isLast]),
    [
      [20, 20, false],
      [95, 73, true],
      [50, 50, false],
    ],
  );
});

test('the end of a lag is predicted', () => {
  const after = (...seconds) => forecast({ from: 0, step: 60000, values: seconds.map(it => it && it * 1000) });
  // In each minute, the group reads three minutes of records.
  assert.equal(
    after(500, null, 260, 140),
    `At the speed of the last minutes, it catches up at ${format.moment(250000)}.`,
  );
  assert.equal(after(100, 160, 220), 'The lag grows by 60 s per minute.');
  assert.equal(after(100, 165), 'The lag grows by 60 s per minute.');
  assert.match(after(100, 100), /does not change/);
  // It keeps up, or there is no second value.
  for (const lags of [[500, 30], [500], [null, null], []]) assert.equal(after(...lags), null);
});

test('names in paths and queries are encoded', () => {
  assert.equal(path`/api/v1/groups/${'a/b ü'}`, '/api/v1/groups/a%2Fb%20%C3%BC');
  assert.equal(query({ filter: 'a&b', offset: 0, sort: '', limit: undefined }), '?filter=a%26b&offset=0');
  assert.equal(query({}), '');
});

test('the remaining time of moves follows from their rate', () => {
  assert.equal(
    timeLeft([
      { time: 0, missingBytes: 400 },
      { time: 1000, missingBytes: 300 },
    ]),
    3000,
  );
  assert.equal(
    timeLeft([
      { time: 0, missingBytes: 400 },
      { time: 1000, missingBytes: 400 },
    ]),
    null,
  );
  assert.equal(timeLeft([]), null);
});

test('a transaction holds back only groups that have not passed its first record', () => {
  const group = (groupId, partition, offset) => ({ groupId, offsets: [{ topic: 'orders', partition, offset }] });
  const groups = [group('waits', 0, 7), group('uncommitted', 0, 8), group('elsewhere', 1, 0)];
  assert.deepEqual(heldGroups({ partitions: [{ topic: 'orders', partition: 0, startOffset: 7 }] }, groups), ['waits']);
});

test('a mirror has caught up only if all lags are known', () => {
  const topic = (lag, more) => ({ topic: 'orders', phase: 'copying', failures: [], lag, ...more });
  const text = (topics, more) => stateOf({ runner: 'broker 101', topics, ...more })[1];
  assert.equal(text([topic(0), topic(null, { phase: 'promoted' })]), 'has caught up');
  assert.equal(text([topic(0), topic(null)]), 'is copying');
  assert.equal(text([topic(3), topic(4)]), 'is 7 records behind');
  assert.equal(text([topic(0, { failures: [{}] })]), 'cannot copy orders');
  assert.equal(text([topic(0)], { runner: null }), 'has no process that copies it');
});

test('a negative local retention is the default', () => {
  assert.equal(localRetention({ 'local.retention.ms': '-2' }), 'default');
  assert.equal(
    localRetention({ 'local.retention.ms': '21600000', 'local.retention.bytes': '1000000000' }),
    '6 h or 1 GB',
  );
});

test('the search puts equal names first, and no kind displaces the others', () => {
  const topics = Array.from({ length: 50 }, (_, i) => ({ name: `my-orders-${i}`, kind: 'topic' }));
  const all = [
    ...topics,
    { name: 'orders-app', kind: 'user' },
    { name: 'Orders', kind: 'queue' },
    { name: 'Orders', kind: 'queue' },
    { name: 'old-orders', kind: 'role' },
  ];
  const found = bestMatches(all, 'orders').map(it => it.name);
  assert.deepEqual([found.length, found[0], found[1], found.at(-1)], [13, 'Orders', 'orders-app', 'old-orders']);
  assert.deepEqual(bestMatches(all, 'user ord'), [{ name: 'orders-app', kind: 'user' }]);
});

test('quotas are shown without rounding', () => {
  assert.deepEqual(
    [1e6, 2 ** 20, 1500, 0.5].map(value => limitText({ quota: 'producer_byte_rate', value })),
    ['1MB/s', '1MiB/s', '1500B/s', '0.5/s'],
  );
  assert.equal(limitText({ quota: 'connection_creation_rate', value: 1000 }), '1000/s');
});

test('identical refusals are combined, and changes are not', () => {
  const entry = (offset, activity, time) => ({ offset, activity, time, count: 2, user: 'User:ann', message: 'x' });
  const entries = [
    entry(4, 'CHANGE', 70),
    entry(3, 'CHANGE', 69),
    entry(2, 'REQUEST_REFUSED', 61),
    entry(1, 'REQUEST_REFUSED', 62),
    entry(0, 'REQUEST_REFUSED', 5),
  ];
  assert.deepEqual(
    combined(entries, 60).map(it => [it.offset, it.count]),
    [
      [4, 2],
      [3, 2],
      [1, 4],
      [0, 2],
    ],
  );
});

test('a refresh of the audit log keeps the older entries that are being read', async t => {
  const original = globalThis.fetch;
  t.after(() => {
    globalThis.fetch = original;
  });
  const page = (offset, end, older) => ({ entries: [{ offset }], end, older });
  const responses = { '': page(5, 6, 5), '?before=5': page(1, 5, null), '?after=6': page(7, 8, null) };
  globalThis.fetch = async url => ({
    ok: true,
    text: async () => JSON.stringify(responses[new URL(url, 'http://console').search]),
  });
  const log = auditLog({});
  await log.refresh();
  await Promise.all([log.readOlder(), log.refresh()]);
  assert.deepEqual(log.data, { entries: [{ offset: 7 }, { offset: 5 }, { offset: 1 }], end: 8, older: null });
});
