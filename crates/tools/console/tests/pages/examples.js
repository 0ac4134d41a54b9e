/** Responses of a cluster with three metadata nodes and three brokers. */

const now = 1797596284000;
const link = (roundTripMs, lossRatio = 0, silenceMs = 200) => ({ roundTripMs, lossRatio, silenceMs });
const delays = {
  101: { syncMs: 1.2, diskWaitMs: 0, timerDelayMs: 1.1, links: { 102: link(8, 0.1), 103: link(null, null, 4000) } },
  102: { syncMs: 60, diskWaitMs: 0, timerDelayMs: null, links: { 101: link(0.4) } },
};
const broker = (brokerId, status = 'ONLINE') => ({
  brokerId,
  url: `http://localhost:${7980 + brokerId}`,
  kafka: `localhost:${brokerId}92`,
  status,
  rack: 'a',
  leaderPartitions: 45,
  replicaPartitions: 134,
  lastHeartbeat: null,
  sizeBytes: 104e9,
  diskFreeBytes: 46e9,
  diskBytes: 270e9,
  recordsIn: 1240.4,
  bytesIn: 1e6,
  bytesOut: 2e6,
  produceP99Ms: 4.1,
  produceMedianMs: status === 'ONLINE' ? 2.4 : null,
  delays: status === 'ONLINE' ? delays[brokerId] : null,
});
const node = (nodeId, state = 'FOLLOWER') => ({
  nodeId,
  url: `http://localhost:${9090 + nodeId}`,
  state,
  term: 8,
  lastLogIndex: 48131,
  commitIndex: 48131,
  lastApplied: 48131,
  snapshotIndex: 40000,
  storage: 'sqlite',
  hasVote: true,
});
const stop = (process, answer = 'YES', reason = 'all partitions keep enough in-sync replicas') => ({
  id: 1,
  process,
  answer,
  reason,
});

export const topic = {
  topicName: 'orders',
  isInternal: false,
  partitions: 2,
  replicationFactor: 3,
  underReplicated: 0,
  offline: 0,
  recordsIn: 1240.4,
  sizeBytes: 104e9,
  isPartial: false,
  configs: { 'retention.ms': '86400000' },
  groupCount: 1,
  groups: [{ groupId: 'billing', lag: 17468, lagMs: 72000, measuredAt: now, isOutdated: false }],
};
export const group = {
  groupId: 'billing',
  groupType: 'classic',
  state: 'Stable',
  protocolType: 'consumer',
  coordinatorId: 101,
  members: 2,
  lag: 17468,
  lagMs: 72000,
  measuredAt: now,
  isOutdated: false,
};

const thread = (processId, activeTasks, standbyTasks) => ({
  memberId: `member-${processId}`,
  clientId: `counts-${processId}-StreamThread-1-consumer`,
  clientHost: '/10.0.6.1',
  assignment: [],
  streams: { processId, activeTasks, standbyTasks },
});
const tasks = [{ subtopology: '0', partitions: [0, 1, 3] }];
export const streamsGroup = {
  ...group,
  groupId: 'counts',
  groupType: 'streams',
  protocolType: 'streams',
  stateText: 'stable',
  protocol: 'sticky',
  generation: 3,
  lag: 0,
  explanation: { healthy: true, text: 'counts has read all records' },
  members: [thread('5f0c1e7a-93', tasks, []), thread('0b9d44c2-17', [], tasks)],
  offsets: [
    { topic: 'orders', partition: 0, offset: 8, logEndOffset: 8, lag: 0, lagMs: 0, memberId: 'member-5f0c1e7a-93' },
  ],
};
export const unreadyGroup = {
  ...streamsGroup,
  groupId: 'joins',
  state: 'NotReady',
  stateText: 'not ready for 12 s',
  members: [thread('77aa01f3-40', [], [])],
  offsets: [],
  statuses: [{ code: 'MISSING_SOURCE_TOPICS', detail: 'Source topics refunds are missing.', topics: ['refunds'] }],
  explanation: {
    healthy: false,
    text: 'joins is not ready because its source topic refunds does not exist; create it, or correct its name in the application',
    next: ['dmq topic create refunds', 'dmq group describe joins'],
  },
};

export const overview = {
  time: now,
  clusterId: 'shop',
  version: 48131,
  term: 8,
  answer: {
    severity: 'WARNING',
    text: 'Healthy. One consumer group is behind.',
    detail: 'All replicas are in sync. The cluster tolerates the loss of any one process.',
  },
  quorumSummary: {
    text: 'Node 1 is the controller in term 8.',
    detail: '2 of 3 metadata nodes respond. Any one of them can be stopped.',
  },
  brokersSummary: { text: '2 of 3 brokers are online.', detail: 'Do not stop broker 102.' },
  problems: [
    {
      kind: 'GROUP_BEHIND',
      severity: 'WARNING',
      subject: 'billing',
      text: 'billing is 72 s behind (17,468 records) because member worker-3 is stuck; it has not committed orders:1 for 70 s',
      next: ['dmq group describe billing'],
      runbook: 'docs/operate/runbooks.md#group-behind',
      resource: { type: 'GROUP', name: 'billing' },
    },
    {
      kind: 'BROKER_DEMOTED',
      severity: 'WARNING',
      subject: 'broker 102',
      text: 'broker 102 is demoted, because its disk needs 60 ms for a sync',
      next: ['dmq broker describe 102'],
      runbook: 'docs/operate/runbooks.md#broker-demoted',
    },
    {
      kind: 'WRITES_SLOW',
      severity: 'WARNING',
      subject: 'orders',
      text: 'writes to orders wait 70 ms for broker 102',
      next: ['dmq topic describe orders'],
      runbook: 'docs/operate/runbooks.md#writes-slow',
      causedBy: 1,
      resource: { type: 'TOPIC', name: 'orders' },
    },
    {
      kind: 'TRANSACTION_OPEN',
      severity: 'WARNING',
      subject: 'refund-batch-7',
      text: 'the transaction refund-batch-7 has been open for 4 min',
      next: ['dmq transaction abort refund-batch-7'],
      runbook: 'docs/operate/runbooks.md#transaction-open',
      resource: { type: 'TRANSACTIONAL_ID', name: 'refund-batch-7' },
    },
  ],
  features: { schemas: true },
  stops: [
    stop('metadata node 1'),
    stop('metadata node 2'),
    stop('metadata node 3'),
    stop('broker 101', 'WITH_OUTAGE', '1 partition of clicks has no other replica'),
    stop('broker 102', 'NO'),
    stop('broker 103'),
  ],
  nodes: [node(1, 'LEADER'), node(2), { nodeId: 3, url: 'http://localhost:9093', error: 'connection refused' }],
  brokers: [broker(101), broker(102), broker(103, 'OFFLINE')],
  topics: { total: 14, partitions: 134, underReplicated: 0, offline: 0, top: [topic] },
  groups: { total: 9, behind: 1, top: [group] },
  throughput: { recordsIn: 3418, bytesIn: 1e6, bytesOut: 2e6, produceP99Ms: 4.1 },
  missing: [],
};

const partition = (id, isr = [101, 102, 103]) => ({
  id,
  leader: 101,
  leaderEpoch: 3,
  partitionEpoch: 5,
  replicas: [101, 102, 103],
  isr,
});
const base64 = text => ({ base64: Buffer.from(text).toString('base64') });
const record = (partition, offset, key, value) => ({
  partition,
  offset,
  timestamp: now - offset,
  key: base64(key),
  keyFormat: 'base64',
  value: base64(value),
  valueFormat: 'base64',
  headers: [{ key: 'source', value: base64('web') }],
});
const offset = (partition, lagMs, memberId) => ({
  topic: 'orders',
  partition,
  offset: 90,
  committedAt: now - 70000,
  logStartOffset: 0,
  logEndOffset: 100,
  lag: 10,
  lagMs,
  memberId,
});

const queue = (name, counts) => ({
  name,
  ready: 0,
  scheduled: 0,
  taken: 0,
  dead: 0,
  waitingWorkers: 1,
  lastMinute: { enqueued: 0, done: 7, failed: 2 },
  maxAttempts: 10,
  paused: false,
  brokerId: 101,
  ...counts,
});

const usage = (clientId, values) => ({
  user: 'User:alice',
  clientId,
  brokers: [101],
  connections: 1,
  bytesInPerSecond: 0,
  bytesOutPerSecond: 0,
  requestsPerSecond: 12,
  connectionsPerMinute: 0,
  producerIdsPerMinute: 0,
  throttledPercent: 0,
  refusals: [],
  ...values,
});

/** The responses by their paths. */
export const responses = [
  [
    '/api/v1/series',
    {
      from: now - 6000,
      step: 2000,
      recordsIn: [1, 2, null, 4],
      bytesIn: [100, 200, null, 400],
      bytesOut: [50, null, null, 90],
      produceP99Ms: [null, null, null, 4],
      values: [0, null, 4000, 72000],
    },
  ],
  [
    '/api/v1/metadata/history',
    [
      {
        version: 48131,
        time: now - 1000,
        author: 'User:alice at 10.0.4.17',
        requestId: null,
        kind: 'TOPIC_CONFIGS_CHANGED',
        subject: 'topic:orders',
        before: { 'retention.ms': '604800000' },
        after: { kind: 'TOPIC_CONFIGS_CHANGED', topicName: 'orders', configs: { 'retention.ms': '86400000' } },
      },
      {
        version: 48130,
        time: now - 2000,
        author: 'controller:1',
        requestId: null,
        kind: 'BROKER_STATUS_CHANGED',
        subject: 'broker:103',
        before: 'ONLINE',
        after: { kind: 'BROKER_STATUS_CHANGED', brokerId: 103, status: 'OFFLINE' },
      },
      {
        version: 48129,
        time: now - 3000,
        author: 'broker:101',
        requestId: null,
        kind: 'PARTITIONS_CHANGED',
        subject: 'topic:orders',
        before: [partition(0)],
        after: { kind: 'PARTITIONS_CHANGED', topicName: 'orders', partitions: [partition(0, [101, 102])] },
      },
    ],
  ],
  [
    '/api/v1/timeline',
    {
      events: [
        {
          firstVersion: 48132,
          version: 48400,
          time: now - 500,
          author: 'User:alice at 10.0.4.17',
          text: 'Drill kill-broker passed',
          note: 'stopped broker 102',
          state: 'ok',
          workload: 'drill',
          drill: { startedAt: now - 500, endedAt: now - 100, nodes: [] },
          details: [
            {
              firstVersion: 48200,
              version: 48200,
              time: now - 400,
              author: 'controller:1',
              text: 'Broker 102 is OFFLINE',
              note: '',
              state: 'bad',
              subject: 'broker:102',
            },
          ],
        },
        {
          firstVersion: 48131,
          version: 48131,
          time: now - 1000,
          author: 'User:alice at 10.0.4.17',
          text: 'Settings of orders changed',
          note: 'retention.ms 7 d → 1 d',
          state: 'ok',
          subject: 'topic:orders',
          settings: [{ name: 'retention.ms', before: '7 d', after: '1 d' }],
          entry: { before: { 'retention.ms': '604800000' }, after: { topicName: 'orders' } },
        },
        {
          firstVersion: 48130,
          version: 48130,
          time: now - 2000,
          author: 'controller:1',
          text: 'Broker 103 is OFFLINE',
          note: '',
          state: 'bad',
          subject: 'broker:103',
        },
        {
          firstVersion: 48129,
          version: 48129,
          time: now - 3000,
          author: 'broker:101',
          text: 'Broker 103 fell out of sync in partition orders:0',
          note: '',
          state: 'warn',
          subject: 'topic:orders',
        },
      ],
    },
  ],
  [
    '/api/v1/settings',
    {
      missingBrokers: [103],
      settings: [
        {
          name: 'log.retention.ms',
          value: '1000',
          text: '1 s',
          source: 'cluster',
          own: '1000',
          allowed: 'a whole number',
          doc: 'How long records stay.',
          exceptions: [{ brokerId: 101, value: '2000', text: '2 s', source: 'broker' }],
        },
        {
          name: 'num.io.threads',
          value: '8',
          text: '8',
          source: 'default',
          locked: 'only at the start',
          allowed: 'a whole number',
          doc: 'Threads.',
        },
      ],
    },
  ],
  [
    '/api/v1/metadata/cluster',
    {
      version: 48100,
      totalPartitions: 1,
      brokers: [broker(101), broker(102, 'OFFLINE')],
      topics: [{ topicName: 'orders', topicId: '1', configs: {}, partitions: [{ ...partition(0), leader: null }] }],
    },
  ],
  [
    '/api/v1/metadata/topics',
    [{ topicName: 'orders', topicId: '1', configs: {}, partitions: [partition(0), partition(1)] }],
  ],
  ['/api/v1/queues', [queue('idle', {}), queue('mail', { ready: 3, dead: 2 })]],
  ['/api/v1/queues/mail', queue('mail', { ready: 3, dead: 2 })],
  [
    '/api/v1/queues/mail/jobs',
    {
      jobs: [
        {
          id: 'j1',
          state: 'dead',
          body: { to: 'ann' },
          attempt: 10,
          maxAttempts: 10,
          enqueuedAt: now,
          failedAt: now,
          error: 'no disk space',
        },
        { id: 'j2', state: 'dead', body: { to: 'bob' }, maxAttempts: 10 },
      ],
    },
  ],
  ['/api/v1/queues/mail/redrive', { jobs: ['j1', 'j2'], more: false }],
  ['/api/v1/kv/status', { revision: 48200, keys: 2, keysMax: 1e6, bytes: 2000, bytesMax: 256e6, sessions: 1 }],
  [
    '/api/v1/kv/keys',
    {
      revision: 48200,
      keys: [
        { key: 'app/db', value: { host: 'db1' }, revision: 48100, createdRevision: 48100 },
        { key: 'visits', value: 41, revision: 48150, createdRevision: 48100 },
        { key: 'jobs/lock', value: 'worker-1', revision: 48200, createdRevision: 48200, session: '7a9c3f6e' },
      ],
    },
  ],
  [
    '/api/v1/connections',
    {
      missingBrokers: [],
      usage: [
        usage('checkout-7', { bytesInPerSecond: 4.2e6, throttledPercent: 35 }),
        usage('worker-3', { bytesOutPerSecond: 9e5 }),
        usage('export', {
          refusals: [
            {
              error: 'TOPIC_AUTHORIZATION_FAILED',
              resource: { type: 'TOPIC', name: 'payroll' },
              count: 120,
              forMs: 60000,
            },
          ],
        }),
      ],
      clients: [
        {
          client: { clientId: 'checkout-7', host: '10.0.4.21', user: 'User:alice', software: 'librdkafka/2.6.0' },
          brokers: [101, 102],
          connections: 3,
          since: now - 9000,
          lastRequestAt: now - 40,
        },
        {
          client: { clientId: 'worker-3', host: '10.0.5.13', user: 'User:ANONYMOUS' },
          brokers: [101],
          connections: 1,
          since: now - 90000,
          lastRequestAt: now - 65000,
        },
        {
          client: { clientId: '', host: '10.0.4.22', user: 'User:ANONYMOUS' },
          brokers: [101],
          connections: 1,
          since: now - 9000,
          lastRequestAt: now - 40,
        },
      ],
    },
  ],
  [
    '/api/v1/logs',
    {
      processes: ['broker-101'],
      missing: ['broker-102'],
      lines: [
        { process: 'broker-101', time: 1796119200123, level: 'WARN', target: 'broker', message: 'slow disk' },
        {
          process: 'broker-101',
          time: 1796115600123,
          level: 'INFO',
          target: 'groups',
          event: 'group.generation',
          message: 'the group has a new generation',
          fields: { generation: 14, group: 'billing', members: 2 },
        },
      ],
    },
  ],
  [
    '/api/v1/drills',
    {
      available: [{ name: 'kill-broker', about: 'Kill a broker' }],
      runs: [
        {
          id: 2,
          drill: 'kill-partition-leader',
          times: 1,
          startedAt: now,
          endedAt: now + 9000,
          messages: ['run 1: killed broker-102'],
          report: {
            drill: 'kill-partition-leader',
            verdict: 'PASS',
            timings: { 'writes continue': { n: 1, p50Ms: 31, p95Ms: 31, p99Ms: 31, maxMs: 31 } },
            writes: { acknowledged: 0 },
            lost: [],
            records: [{ partition: 0, acknowledged: 1200, lost: [] }],
            checks: {},
            failover: {
              fromMs: -50,
              toMs: 130,
              partitions: [{ partition: 0, isAffected: true, longestMs: 33, records: [[-2, 31]] }],
            },
          },
        },
      ],
    },
  ],
  [
    '/api/v1/raft/events',
    [
      [0, 1, 7, 'LEADER_LOST', 2, 'the port refuses connections'],
      [400, 3, 7, 'LEADER_LOST', 2],
      [1300, 1, 8, 'VOTE_REQUESTED', 3],
      [4200, 3, 8, 'VOTE_GRANTED', 1],
      [5000, 1, 8, 'ELECTED'],
      [14600, 1, 8, 'TERM_COMMITTED'],
    ].map(([us, nodeId, term, kind, peer, reason], id) => ({
      id,
      timeUs: now * 1000 + us,
      nodeId,
      term,
      kind,
      peer,
      reason,
    })),
  ],
  [
    '/api/v1/lists/replicas',
    {
      version: 48131,
      topics: [
        ['orders', 2],
        ['clicks', 3],
      ],
      brokers: [
        [101, '33222'],
        [102, '22321'],
        [103, '22200'],
      ],
    },
  ],
  ['/api/v1/lists/topics', { rows: [topic], total: 1 }],
  ['/api/v1/lists/partitions', { 0: { logStartOffset: 1200, highWatermark: 94418213, sizeBytes: 52e9 } }],
  ['/api/v1/lists/groups', { rows: [group], total: 1 }],
  [
    '/api/v1/metadata/topics/orders',
    {
      topicName: 'orders',
      topicId: '1',
      numPartitions: 2,
      replicationFactor: 3,
      configs: { 'retention.ms': '86400000' },
      partitions: [partition(0), partition(1, [101, 102])],
    },
  ],
  [
    '/api/v1/topics/orders/writers',
    {
      writers: [
        {
          producer: { clientId: 'checkout-7', host: '10.0.4.21', user: 'User:ANONYMOUS', software: 'librdkafka/2.6.0' },
          recordsPerSecond: 140.2,
          lastReceivedAt: now,
          partitions: [{ partition: 0, lastOffset: 7 }],
        },
      ],
      missingBrokers: [103],
    },
  ],
  [
    '/api/v1/topics/orders/partitions/0/records/7/trace',
    {
      producer: { clientId: 'checkout-7', host: '10.0.4.21', user: 'User:alice', software: 'librdkafka/2.6.0' },
      receivedAt: now,
      brokerId: 101,
      leaderEpoch: 3,
      confirmedBy: [
        { brokerId: 101, afterUs: 800 },
        { brokerId: 103, afterUs: 2100 },
      ],
      committedAfterUs: 4200,
    },
  ],
  [
    '/api/v1/topics/orders/partitions/0/records',
    {
      records: [record(0, 7, 'user-1', '{"total": 12.50, "items": []}')],
      highWatermark: 8,
      lastStableOffset: 8,
      logStartOffset: 0,
      nextOffset: 8,
    },
  ],
  [
    '/api/v1/topics/orders/partitions/1/records',
    {
      records: [record(1, 3, 'user-2', '<img src=x onerror=alert(1)>')],
      highWatermark: 4,
      lastStableOffset: 4,
      logStartOffset: 0,
      nextOffset: 4,
    },
  ],
  ['/api/v1/groups/counts', streamsGroup],
  ['/api/v1/groups/joins', unreadyGroup],
  [
    '/api/v1/groups/billing',
    {
      ...group,
      explanation: {
        healthy: false,
        text: overview.problems[0].text,
        next: overview.problems[0].next,
        record: { topic: 'orders', partition: 1, offset: 90 },
        notes: ['The group has more members than partitions of refunds.'],
      },
      stateText: 'stable',
      protocol: 'range',
      generation: 14,
      members: [
        {
          memberId: 'worker-1-a',
          clientId: 'worker-1',
          clientHost: '10.0.5.11',
          assignment: [{ topic: 'orders', partitions: [0] }],
        },
        {
          memberId: 'worker-3-b',
          clientId: 'worker-3',
          clientHost: '10.0.5.13',
          assignment: [{ topic: 'orders', partitions: [1] }],
        },
      ],
      offsets: [
        offset(0, 400, 'worker-1-a'),
        offset(1, 72000, 'worker-3-b'),
        { topic: 'orders', partition: 2, lag: 5 },
      ],
      lag: 17468,
    },
  ],
];
