"""Tests librdkafka through confluent-kafka from PyPI. usage: librdkafka.py BOOTSTRAP TOPIC"""

import os
import subprocess
import sys
import time

from confluent_kafka import Consumer, ConsumerGroupTopicPartitions, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.admin import (
    AdminClient,
    AlterConfigOpType,
    ConfigEntry,
    ConfigResource,
    NewPartitions,
    NewTopic,
    OffsetSpec,
    ResourceType,
)

bootstrap, topic = sys.argv[1:]
CODECS = ["none", "gzip", "snappy", "lz4", "zstd"]
VALUES = [b"a" * 10, b"", None, b"\x00\xff" * 1000]
HEADERS = [("h", b"1"), ("h", b"2"), ("null", None)]
TIME = 1_700_000_000_000

admin = AdminClient({"bootstrap.servers": bootstrap})


def only(futures):
    (future,) = futures.values()
    return future.result(30)


def wait_until(description, condition):
    """Waits for a condition, because brokers learn of a change at different times."""
    deadline = time.monotonic() + 30
    while not condition():
        assert time.monotonic() < deadline, description
        time.sleep(0.02)


only(admin.create_topics([NewTopic(topic, 3, 3, config={"retention.ms": "-1"})]))

# The codecs follow each other, so the order is known. Codec n has the timestamps TIME + n * 1000 +
# k.
sent = []
for number, codec in enumerate(CODECS):
    producer = Producer(
        {"bootstrap.servers": bootstrap, "compression.type": codec, "linger.ms": 20, "enable.idempotence": number % 2 == 0}
    )
    failures = []
    for k in range(200):
        record = (b"key-%d" % k if k % 4 else None, VALUES[k % 4], TIME + number * 1000 + k)
        sent.append(record)
        producer.produce(
            topic,
            partition=1,
            key=record[0],
            value=record[1],
            timestamp=record[2],
            headers=HEADERS,
            on_delivery=lambda error, _: failures.append(error) if error else None,
        )
    assert producer.flush(30) == 0 and not failures, failures

consumer = Consumer({"bootstrap.servers": bootstrap, "group.id": topic, "enable.auto.commit": False})


def read(offset, count):
    consumer.assign([TopicPartition(topic, 1, offset)])
    messages = []
    while len(messages) < count:
        received = consumer.consume(count - len(messages), timeout=20)
        assert received, f"{len(messages)} of {count} records from {offset}"
        for message in received:
            assert not message.error(), message.error()
        messages += received
    return messages


for start in (0, 1, 137, 555, len(sent) - 1):
    messages = read(start, len(sent) - start)
    assert [m.offset() for m in messages] == list(range(start, len(sent))), f"offsets from {start}"
    assert [(m.key(), m.value(), m.timestamp()[1]) for m in messages] == sent[start:], f"records from {start}"
    assert all(m.headers() == HEADERS for m in messages), "headers"

assert consumer.get_watermark_offsets(TopicPartition(topic, 1), timeout=10) == (0, len(sent))
found = consumer.offsets_for_times([TopicPartition(topic, 1, TIME + 2 * 1000 + 50)], timeout=10)
assert found[0].offset == 450, found
latest = only(admin.list_offsets({TopicPartition(topic, 1): OffsetSpec.latest()}))
assert latest.offset == len(sent), latest
by_max_time = only(admin.list_offsets({TopicPartition(topic, 1): OffsetSpec.max_timestamp()}))
assert by_max_time.offset == len(sent) - 1, by_max_time


PROTOCOLS = {
    "classic": {"heartbeat.interval.ms": 200, "partition.assignment.strategy": "cooperative-sticky"},
    "consumer": {"group.remote.assignor": "uniform"},
}


def member(group, protocol):
    own = {"group.id": group, "group.protocol": protocol} | PROTOCOLS[protocol]
    return Consumer({"bootstrap.servers": bootstrap, "auto.offset.reset": "earliest", "enable.auto.commit": False} | own)


def partitions(consumer):
    return sorted(partition.partition for partition in consumer.assignment())


def subscribed(first_by, second_by):
    """Two members share the partitions. One leaves, and the other takes over and commits. A third one
    continues at the committed offset."""
    group = f"{topic}-{first_by}-{second_by}"
    first, second = member(group, first_by), member(group, second_by)
    first.subscribe([topic])
    messages = []
    while len(messages) < len(sent):
        messages += first.consume(len(sent) - len(messages), timeout=20)
    assert partitions(first) == [0, 1, 2]
    second.subscribe([topic])

    def shared():
        first.poll(0.05), second.poll(0.05)
        return partitions(second) and sorted(partitions(first) + partitions(second)) == [0, 1, 2]

    wait_until("both members have partitions", shared)
    first.close()

    def alone():
        second.poll(0.05)
        return partitions(second) == [0, 1, 2]

    wait_until("the remaining member has all partitions", alone)
    second.commit(offsets=[TopicPartition(topic, 1, 600, metadata="half")], asynchronous=False)
    second.close()
    third = member(group, first_by)
    third.subscribe([topic])
    message = None
    while message is None:
        message = third.poll(20)
    assert message.offset() == 600, message.offset()
    third.close()
    groups = only(admin.list_consumer_group_offsets([ConsumerGroupTopicPartitions(group)]))
    assert [(entry.offset, entry.metadata) for entry in groups.topic_partitions if entry.partition == 1] == [(600, "half")]
    assert only(admin.describe_consumer_groups([group])).members == []
    only(admin.delete_consumer_groups([group]))


# Each protocol, and groups that change from one to the other while they are in use.
for by_protocols in [("classic", "classic"), ("consumer", "consumer"), ("classic", "consumer"), ("consumer", "classic")]:
    subscribed(*by_protocols)
described = admin.list_topics(timeout=10).topics[topic]  # all topics: librdkafka's request has extra bytes at its end
assert sorted(described.partitions) == [0, 1, 2]
assert all(len(partition.replicas) == 3 for partition in described.partitions.values())

resource = ConfigResource(ResourceType.TOPIC, topic)
change = ConfigEntry("max.message.bytes", "2000000", incremental_operation=AlterConfigOpType.SET)
only(admin.incremental_alter_configs([ConfigResource(ResourceType.TOPIC, topic, incremental_configs=[change])]))
described = lambda: only(admin.describe_configs([resource]))
assert len(described()) > 20, described()
wait_until("the changed setting", lambda: described()["max.message.bytes"].value == "2000000")

only(admin.create_partitions([NewPartitions(topic, 5)]))
only(admin.delete_records([TopicPartition(topic, 1, 300)]))
assert consumer.get_watermark_offsets(TopicPartition(topic, 1), timeout=10) == (300, len(sent))
assert read(300, 5)[0].offset() == 300

unknown = []
strict = Producer({"bootstrap.servers": bootstrap, "message.timeout.ms": 5000, "allow.auto.create.topics": False})
try:
    strict.produce(topic, b"x", partition=77, on_delivery=lambda error, _: unknown.append(error.code()))
except KafkaException as refusal:  # librdkafka refuses at once if the metadata has already arrived
    unknown.append(refusal.args[0].code())
strict.flush(20)
assert unknown == [KafkaError._UNKNOWN_PARTITION], unknown

only(admin.delete_topics([topic]))


def leader_killed(topic):
    """The partition leader is killed while records are in flight. Each record must be stored once and in order."""
    only(admin.create_topics([NewTopic(topic, 1, 3, config={"min.insync.replicas": "2"})]))
    producer = Producer({"bootstrap.servers": bootstrap, "enable.idempotence": True, "linger.ms": 1})
    sent, acknowledged, killer, total = 0, [], None, None

    def delivered(error, message):
        assert not error, error
        assert message.offset() == int(message.value()), (message.offset(), message.value())
        acknowledged.append(message.offset())

    while total is None or len(acknowledged) < total:
        for _ in range(10):
            producer.produce(topic, b"%d" % sent, partition=0, on_delivery=delivered)
            sent += 1
        producer.poll(0.005)
        if killer is None and len(acknowledged) >= 500:
            killer = subprocess.Popen([os.environ["KILL_LEADER"], topic, "0"])
        elif total is None and killer and killer.poll() is not None:
            assert killer.returncode == 0, "the leader could not be killed"
            total = sent + 500
    assert producer.flush(30) == 0
    assert acknowledged == list(range(sent)), "acknowledgements"
    consumer.assign([TopicPartition(topic, 0, 0)])
    values = []
    while len(values) < sent:
        received = consumer.consume(sent, timeout=20)
        assert received, f"{len(values)} of {sent} records"
        values += [int(message.value()) for message in received]
    assert values == list(range(sent)), "records"
    assert consumer.get_watermark_offsets(TopicPartition(topic, 0), timeout=10) == (0, sent)
    only(admin.delete_topics([topic]))


if "KILL_LEADER" in os.environ:
    leader_killed(f"{topic}-killed")
print("ok")
