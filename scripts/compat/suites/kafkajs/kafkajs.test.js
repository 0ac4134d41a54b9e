// Tests typical uses of kafkajs: producers, groups and the admin client. BOOTSTRAP contains the
// addresses of the brokers.
const assert = require("node:assert");
const { randomUUID } = require("node:crypto");
const { after, before, test } = require("node:test");
const { AssignerProtocol, CompressionTypes, ConfigResourceTypes, Kafka, logLevel } = require("kafkajs");

const kafka = new Kafka({ brokers: process.env.BOOTSTRAP.split(","), logLevel: logLevel.NOTHING });
const admin = kafka.admin();
const open = [];

before(() => admin.connect());
after(async () => {
  await Promise.all(open.map((client) => client.disconnect()));
  await admin.disconnect();
});

async function waitUntil(description, condition) {
  const deadline = Date.now() + 30_000;
  while (!(await condition())) {
    assert(Date.now() < deadline, `timeout: ${description}`);
    await new Promise((wake) => setTimeout(wake, 20));
  }
}

async function create(settings = {}) {
  const topic = `kafkajs-${randomUUID()}`;
  assert(await admin.createTopics({ topics: [{ topic, numPartitions: 3, replicationFactor: 3, ...settings }] }));
  // A leader can learn of its partition later, and producers without acknowledgements or retries would fail.
  await waitUntil("the leaders respond", () => admin.fetchTopicOffsets(topic).catch(() => false));
  return topic;
}

async function connected(client) {
  open.push(client);
  await client.connect();
  return client;
}

const producer = (settings) => connected(kafka.producer(settings));

// Starts a member of a group. Returns it with its assignment and the messages that it has read.
async function startMember(groupId, topic, settings = {}, running = {}) {
  const consumer = await connected(kafka.consumer({ groupId, heartbeatInterval: 200, maxWaitTimeInMs: 100, ...settings }));
  const member = { consumer, messages: [], assigned: [] };
  consumer.on(consumer.events.GROUP_JOIN, ({ payload }) => {
    member.assigned = payload.memberAssignment;
  });
  await consumer.subscribe({ topics: [topic], fromBeginning: true });
  const eachMessage = async (message) => {
    member.messages.push(message);
  };
  await consumer.run({ eachMessage, ...running });
  return member;
}

const numbered = (count, more = {}) => Array.from({ length: count }, (_, n) => ({ value: String(n), ...more }));
const values = (member) => member.messages.map(({ message }) => Number(message.value));

for (const [name, acks] of [["none", 0], ["leader", 1], ["all", -1]]) {
  test(`produce with acknowledgement: ${name}`, async () => {
    const topic = await create();
    const sent = await (await producer()).send({ topic, acks, messages: numbered(10, { partition: 2 }) });
    if (acks !== 0) assert.deepStrictEqual(sent.map(({ baseOffset, errorCode }) => [baseOffset, errorCode]), [["0", 0]]);
    await waitUntil("ten records", async () => (await admin.fetchTopicOffsets(topic)).find((entry) => entry.partition === 2).high === "10");
  });
}

test("consumed records equal the produced ones", async () => {
  const topic = await create();
  const messages = [
    { partition: 0, key: "k", value: "v", headers: { one: "1", several: ["a", "b"] }, timestamp: "1700000000123" },
    { partition: 0, key: null, value: null },
    { partition: 0, key: Buffer.from([0, 255]), value: Buffer.alloc(0) },
  ];
  await (await producer()).send({ topic, compression: CompressionTypes.GZIP, messages });
  const { messages: read } = await (async () => {
    const member = await startMember(`g-${topic}`, topic);
    await waitUntil("all records", () => member.messages.length === 3);
    return member;
  })();
  const [first, second, third] = read.map(({ message }) => message);
  assert.deepStrictEqual([first.key.toString(), first.value.toString(), first.timestamp], ["k", "v", "1700000000123"]);
  assert.deepStrictEqual([first.headers.one.toString(), first.headers.several.map(String)], ["1", ["a", "b"]]);
  assert.deepStrictEqual([second.key, second.value], [null, null]);
  assert.deepStrictEqual([[...third.key], third.value.length], [[0, 255], 0]);
});

test("records with the same key stay in order in one partition", async () => {
  const topic = await create();
  const writer = await producer({ idempotent: true, maxInFlightRequests: 1 });
  for (let n = 0; n < 30; n += 1) await writer.send({ topic, messages: [{ key: `key-${n % 3}`, value: String(n) }] });
  const member = await startMember(`g-${topic}`, topic);
  await waitUntil("all records", () => member.messages.length === 30);
  for (const key of ["key-0", "key-1", "key-2"]) {
    const sameKey = member.messages.filter(({ message }) => message.key.toString() === key);
    assert.strictEqual(new Set(sameKey.map(({ partition }) => partition)).size, 1);
    assert.deepStrictEqual(sameKey.map(({ message }) => Number(message.value)), Array.from({ length: 10 }, (_, n) => 3 * n + Number(key.at(-1))));
  }
});

test("a batch is sent to several topics", async () => {
  const topics = [await create(), await create()];
  await (await producer()).sendBatch({ topicMessages: topics.map((topic) => ({ topic, messages: numbered(5, { partition: 1 }) })) });
  for (const topic of topics) assert.strictEqual((await admin.fetchTopicOffsets(topic)).find((entry) => entry.partition === 1).high, "5");
});

test("a record that is too large is refused", async () => {
  const topic = await create({ configEntries: [{ name: "max.message.bytes", value: "1000" }] });
  const sent = (await producer({ retry: { retries: 0 } })).send({ topic, messages: [{ value: Buffer.alloc(2000, "x") }] });
  await assert.rejects(sent, { type: "MESSAGE_TOO_LARGE" });
});

test("a group continues at its committed offset", async () => {
  const [topic, groupId] = [await create(), `g-${randomUUID()}`];
  await (await producer()).send({ topic, messages: numbered(20, { partition: 0 }) });
  const first = await startMember(groupId, topic, {}, { autoCommit: false });
  await waitUntil("all records", () => first.messages.length === 20);
  await first.consumer.commitOffsets([{ topic, partition: 0, offset: "12", metadata: "half" }]);
  await first.consumer.disconnect();
  const [{ partitions }] = await admin.fetchOffsets({ groupId, topics: [topic] });
  const { offset, metadata } = partitions.find((entry) => entry.partition === 0);
  assert.deepStrictEqual([offset, metadata], ["12", "half"]);
  const second = await startMember(groupId, topic);
  await waitUntil("the rest", () => second.messages.length === 8);
  assert.deepStrictEqual(values(second), [12, 13, 14, 15, 16, 17, 18, 19]);
});

test("members share partitions and take over when one leaves", async () => {
  const [topic, groupId] = [await create(), `g-${randomUUID()}`];
  const first = await startMember(groupId, topic);
  await waitUntil("the first member has all partitions", () => first.assigned[topic]?.length === 3);
  const second = await startMember(groupId, topic);
  await waitUntil("both members have partitions", () => {
    const all = [...(first.assigned[topic] ?? []), ...(second.assigned[topic] ?? [])].sort();
    return second.assigned[topic]?.length > 0 && all.join() === "0,1,2";
  });
  const { groups } = await admin.describeGroups([groupId]);
  assert.deepStrictEqual([groups[0].state, groups[0].protocolType, groups[0].members.length], ["Stable", "consumer", 2]);
  const named = groups[0].members.flatMap((it) => AssignerProtocol.MemberAssignment.decode(it.memberAssignment).assignment[topic]);
  assert.deepStrictEqual(named.sort(), [0, 1, 2]);
  await assert.rejects(admin.deleteGroups([groupId]), (error) => error.groups[0].error.type === "NON_EMPTY_GROUP");
  await first.consumer.disconnect();
  await waitUntil("the second member has all partitions", () => second.assigned[topic]?.length === 3);
  await second.consumer.disconnect();
  await waitUntil("a group without members", async () => (await admin.describeGroups([groupId])).groups[0].state === "Empty");
  assert((await admin.listGroups()).groups.some((group) => group.groupId === groupId));
  await admin.deleteGroups([groupId]);
  assert.strictEqual((await admin.describeGroups([groupId])).groups[0].state, "Dead");
});

test("offsets of a batch are resolved and committed", async () => {
  const [topic, groupId] = [await create(), `g-${randomUUID()}`];
  await (await producer()).send({ topic, messages: numbered(50, { partition: 1 }) });
  let read = 0;
  const eachBatch = async ({ batch, resolveOffset, heartbeat, commitOffsetsIfNecessary }) => {
    for (const message of batch.messages) {
      read += 1;
      resolveOffset(message.offset);
    }
    await heartbeat();
    await commitOffsetsIfNecessary();
  };
  const { consumer } = await startMember(groupId, topic, {}, { eachMessage: undefined, eachBatch, eachBatchAutoResolve: false });
  await waitUntil("all records", () => read === 50);
  await consumer.disconnect();
  const [{ partitions }] = await admin.fetchOffsets({ groupId, topics: [topic] });
  assert.strictEqual(partitions.find((entry) => entry.partition === 1).offset, "50");
});

test("a consumer seeks, pauses and resumes", async () => {
  const topic = await create({ numPartitions: 1 });
  await (await producer()).send({ topic, messages: numbered(10) });
  const member = await startMember(`g-${topic}`, topic);
  await waitUntil("all records", () => member.messages.length === 10);
  member.consumer.seek({ topic, partition: 0, offset: "7" });
  await waitUntil("the last three again", () => member.messages.length === 13);
  assert.deepStrictEqual(values(member).slice(10), [7, 8, 9]);
  member.consumer.pause([{ topic }]);
  await (await producer()).send({ topic, messages: numbered(1) });
  assert.deepStrictEqual(member.consumer.paused(), [{ topic, partitions: [0] }]);
  member.consumer.resume([{ topic }]);
  await waitUntil("one more", () => member.messages.length === 14);
});

test("topics are found by a regular expression", async () => {
  const prefix = `found-${randomUUID()}`;
  for (const end of ["a", "b"]) await admin.createTopics({ topics: [{ topic: `${prefix}-${end}`, numPartitions: 1 }] });
  const member = await startMember(`g-${prefix}`, new RegExp(`^${prefix}-.*`));
  await waitUntil("both", () => Object.keys(member.assigned).length === 2);
});

test("offsets of a group are set by an administrator", async () => {
  const [topic, groupId] = [await create(), `g-${randomUUID()}`];
  await (await producer()).send({ topic, messages: numbered(10, { partition: 0 }) });
  const offset = async (partition) => (await admin.fetchOffsets({ groupId, topics: [topic] }))[0].partitions.find((entry) => entry.partition === partition).offset;
  await admin.setOffsets({ groupId, topic, partitions: [{ partition: 0, offset: "4" }] });
  assert.strictEqual(await offset(0), "4");
  assert.strictEqual(await offset(1), "-1");
  await admin.resetOffsets({ groupId, topic, earliest: true });
  const member = await startMember(groupId, topic);
  await waitUntil("all records", () => member.messages.length === 10);
});

test("offsets are found by time", async () => {
  const topic = await create({ numPartitions: 1 });
  const messages = Array.from({ length: 10 }, (_, n) => ({ value: "v", timestamp: String(1_700_000_000_000 + n * 1000) }));
  await (await producer()).send({ topic, messages });
  const [{ offset }] = await admin.fetchTopicOffsetsByTimestamp(topic, 1_700_000_003_500);
  assert.strictEqual(offset, "4");
  const [latest] = await admin.fetchTopicOffsetsByTimestamp(topic, 1_800_000_000_000);
  assert.strictEqual(latest.offset, "10");
});

test("topics are created, described and deleted", async () => {
  const topic = await create();
  assert.strictEqual(await admin.createTopics({ topics: [{ topic }] }), false);
  const checked = `checked-${randomUUID()}`;
  await admin.createTopics({ validateOnly: true, waitForLeaders: false, topics: [{ topic: checked, numPartitions: 2 }] });
  await assert.rejects(admin.createTopics({ topics: [{ topic: "a/b" }] }), (error) => error.errors[0].type === "INVALID_TOPIC_EXCEPTION");
  await assert.rejects(admin.createTopics({ topics: [{ topic: checked, replicationFactor: 9 }] }), (error) => error.errors[0].type === "INVALID_REPLICATION_FACTOR");
  const names = await admin.listTopics();
  assert(names.includes(topic) && !names.includes(checked));
  const chosen = `chosen-${randomUUID()}`;
  const { brokers } = await admin.describeCluster();
  const replicaAssignment = brokers.map(({ nodeId }, partition) => ({ partition, replicas: [nodeId] }));
  await admin.createTopics({ topics: [{ topic: chosen, replicaAssignment }] });
  const { topics } = await admin.fetchTopicMetadata({ topics: [chosen] });
  const leaders = topics[0].partitions.sort((a, b) => a.partitionId - b.partitionId).map(({ leader }) => leader);
  assert.deepStrictEqual(leaders, brokers.map(({ nodeId }) => nodeId));
  await admin.createPartitions({ topicPartitions: [{ topic, count: 5 }] });
  await waitUntil("five partitions", async () => (await admin.fetchTopicMetadata({ topics: [topic] })).topics[0].partitions.length === 5);
  await assert.rejects(admin.createPartitions({ topicPartitions: [{ topic, count: 2 }] }), { type: "INVALID_PARTITIONS" });
  await admin.deleteTopics({ topics: [topic, chosen] });
  await waitUntil("both topics are deleted", async () => !(await admin.listTopics()).some((name) => [topic, chosen].includes(name)));
});

test("records are deleted up to an offset", async () => {
  const topic = await create({ numPartitions: 1 });
  await (await producer()).send({ topic, messages: numbered(10) });
  assert.strictEqual((await admin.fetchTopicOffsets(topic))[0].high, "10");
  await admin.deleteTopicRecords({ topic, partitions: [{ partition: 0, offset: "6" }] });
  const member = await startMember(`g-${topic}`, topic);
  await waitUntil("the rest", () => member.messages.length === 4);
  assert.deepStrictEqual(values(member), [6, 7, 8, 9]);
});

test("settings are described and changed", async () => {
  const topic = await create();
  const resource = { type: ConfigResourceTypes.TOPIC, name: topic };
  await admin.alterConfigs({ validateOnly: false, resources: [{ ...resource, configEntries: [{ name: "retention.ms", value: "12345" }] }] });
  await waitUntil("the new value", async () => {
    const { resources } = await admin.describeConfigs({ resources: [{ ...resource, configNames: ["retention.ms"] }] });
    return resources[0].configEntries[0].configValue === "12345";
  });
  const wrong = admin.alterConfigs({ validateOnly: false, resources: [{ ...resource, configEntries: [{ name: "no.such", value: "1" }] }] });
  await assert.rejects(wrong, { type: "INVALID_CONFIG" });
});

test("a partition moves to other brokers", async () => {
  const { brokers } = await admin.describeCluster();
  const ids = brokers.map(({ nodeId }) => nodeId);
  const topic = await create({ numPartitions: -1, replicationFactor: -1, replicaAssignment: [{ partition: 0, replicas: [ids[0]] }] });
  await admin.alterPartitionReassignments({ topics: [{ topic, partitionAssignment: [{ partition: 0, replicas: [ids[1]] }] }] });
  await waitUntil("the new replica", async () => {
    const { topics } = await admin.fetchTopicMetadata({ topics: [topic] });
    return topics[0].partitions[0].replicas.join() === String(ids[1]);
  });
  // The request can reach a broker that learns of the end later.
  await waitUntil("the end of the move", async () => {
    const { topics } = await admin.listPartitionReassignments({ topics: [{ topic, partitions: [0] }] });
    return topics.length === 0;
  });
});
