"""Tests confluent-kafka with the drivers for Kafka's system tests (kafkatest) from its package: a producer
and a consumer that report all events. No package registry has its integration tests. Run this file with
pytest. BOOTSTRAP contains the addresses of the brokers.

The command lines of the drivers need Python 2 (`dict.iteritems`). Therefore
`python confluent_kafka_test.py member GROUP ASSIGNOR TOPIC` runs the consumer class like its main
function. The class supports only eager assignments, so the groups use the classic protocol.
"""

import importlib.util
import json
import os
import signal
import subprocess
import sys
import time
from collections import Counter, defaultdict
from pathlib import Path

import pytest

BOOTSTRAP = os.environ["BOOTSTRAP"]
DRIVERS = Path(importlib.util.find_spec("confluent_kafka").origin).parent / "kafkatest"
PARTITIONS = 6
TIMEOUT_S = 60


def driver(name):
    sys.path.insert(0, str(DRIVERS))
    return importlib.import_module(name)


def member(group, assignor, topic):
    """Runs a verifiable consumer until SIGTERM. It prints its events as lines of JSON."""
    conf = {
        "bootstrap.servers": BOOTSTRAP,
        "group.id": group,
        "partition.assignment.strategy": assignor,
        "session.timeout.ms": 6000,
        "enable.auto.commit": False,
        "enable.auto.offset.store": False,
        "auto.offset.reset": "earliest",
    }
    consumer = driver("verifiable_consumer").VerifiableConsumer(conf)
    consumer.verbose = False  # the same as in its main function
    consumer.consumer.subscribe([topic], on_assign=consumer.on_assign, on_revoke=consumer.on_revoke)
    while consumer.run:
        message = consumer.consumer.poll(timeout=0.2)
        if message is None:
            consumer.send_records_consumed(immediate=True)
            consumer.do_commit(immediate=True)
        else:
            consumer.msg_consume(message)
    consumer.send_records_consumed(immediate=True)
    consumer.do_commit(immediate=True, asynchronous=False)
    consumer.consumer.close()
    consumer.send({"name": "shutdown_complete"})


class Member:
    """A member of a group in its own process."""

    def __init__(self, directory, group, assignor, topic):
        self.events_path = directory / f"member-{time.monotonic_ns()}.json"
        command = [sys.executable, __file__, "member", group, assignor, topic]
        with open(self.events_path, "w") as out, open(self.events_path.with_suffix(".log"), "w") as log:
            self.process = subprocess.Popen(command, stdout=out, stderr=log)

    def events(self, name):
        lines = self.events_path.read_text().splitlines(keepends=True)
        events = [json.loads(line) for line in lines if line.endswith("\n")]
        return [event for event in events if event["name"] == name]

    def consumed(self):
        return sum(event["count"] for event in self.events("records_consumed"))

    def owned(self):
        """Returns the assigned partitions that were not revoked."""
        assigned, revoked = self.events("partitions_assigned"), self.events("partitions_revoked")
        owned = Counter(part["partition"] for event in assigned for part in event["partitions"])
        owned.subtract(part["partition"] for event in revoked for part in event["partitions"])
        return {partition for partition, times in owned.items() if times > 0}

    def stop(self):
        self.process.send_signal(signal.SIGTERM)
        assert self.process.wait(TIMEOUT_S) == 0
        assert self.events("shutdown_complete")

    def kill(self):
        self.process.kill()
        self.process.wait()


def wait_until(description, condition):
    deadline = time.monotonic() + TIMEOUT_S
    while not condition():
        assert time.monotonic() < deadline, f"timeout after {TIMEOUT_S} s: {description}"
        time.sleep(0.1)


def client(**conf):
    from confluent_kafka import Consumer

    return Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": "unused", **conf})


def offsets(topic, group=None):
    """Returns the end offsets of the partitions, or the committed offsets of a group."""
    from confluent_kafka import TopicPartition

    if group is None:
        consumer = client()
        return [consumer.get_watermark_offsets(TopicPartition(topic, number), timeout=30)[1] for number in range(PARTITIONS)]
    consumer = client(**{"group.id": group})
    partitions = [TopicPartition(topic, number) for number in range(PARTITIONS)]
    return [part.offset for part in sorted(consumer.committed(partitions, timeout=30), key=lambda part: part.partition)]


@pytest.fixture
def topic():
    from confluent_kafka.admin import AdminClient, NewTopic

    name = f"kafkatest-{time.time_ns()}"
    admin = AdminClient({"bootstrap.servers": BOOTSTRAP})
    admin.create_topics([NewTopic(name, PARTITIONS, 3)])[name].result(30)
    return name


def produce(topic, records, **conf):
    """Sends records with the verifiable producer. Returns the reported offsets by partition."""
    producer = driver("verifiable_producer").VerifiableProducer({"bootstrap.servers": BOOTSTRAP, **conf})
    sent = defaultdict(list)
    producer.send = lambda event: sent[event.get("partition", event["name"])].append(event.get("offset"))
    for number in range(records):
        producer.producer.produce(topic, value=str(number), partition=number % PARTITIONS)
        producer.producer.poll(0)
    assert producer.producer.flush(TIMEOUT_S) == 0
    assert producer.num_err == 0
    return {partition: sorted(offsets) for partition, offsets in sent.items()}


@pytest.mark.parametrize("acks, idempotent", [(1, False), (-1, False), (-1, True)])
def test_each_record_is_acknowledged_with_its_own_offset(topic, acks, idempotent):
    sent = produce(topic, 5000, **{"acks": acks, "enable.idempotence": idempotent})
    assert sum(map(len, sent.values())) == 5000
    assert all(reported == list(range(len(reported))) for reported in sent.values()), sent
    # With acks=1, consumers see the records only after the other replicas have stored them.
    wait_until("all records are committed", lambda: sum(offsets(topic)) == 5000)


@pytest.mark.parametrize("assignor", ["range", "roundrobin"])
def test_group_reads_each_record_once_and_commits(topic, assignor, tmp_path):
    produce(topic, 5000)
    members = [Member(tmp_path, topic, assignor, topic) for _ in range(3)]
    wait_until("all records are read", lambda: sum(member.consumed() for member in members) >= 5000)
    wait_until("all members have partitions", lambda: all(member.owned() for member in members))
    for member in members:
        member.stop()
    assert sum(member.consumed() for member in members) == 5000
    assert offsets(topic, group=topic) == offsets(topic)


@pytest.mark.parametrize("assignor", ["range", "roundrobin"])
def test_other_members_take_over_from_a_killed_one(topic, assignor, tmp_path):
    members = [Member(tmp_path, topic, assignor, topic) for _ in range(3)]
    wait_until("all members have partitions", lambda: [len(member.owned()) for member in members] == [PARTITIONS // 3] * 3)
    members.pop().kill()
    produce(topic, 5000)
    wait_until("all records are read", lambda: sum(member.consumed() for member in members) >= 5000)
    for member in members:
        member.stop()
    assert offsets(topic, group=topic) == offsets(topic)


if __name__ == "__main__" and sys.argv[1] == "member":
    member(*sys.argv[2:])
