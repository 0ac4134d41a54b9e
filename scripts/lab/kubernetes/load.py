"""Writes to a topic while a test disturbs the cluster, and then checks what clients have seen."""

import collections
import contextlib
import secrets
import threading
import time

from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, Producer, TopicPartition

from cluster import EXTERNAL, INTERNAL, LOGIN, dmq, query, say, wait_until

PARTITIONS = 6
RECORDS_PER_SECOND = 30
VALUE = b"x" * 2000
SLOWEST_WRITE_SECONDS = 5

# librdkafka reports each lost connection, and connects again by itself.
CONNECTION_EVENTS = {KafkaError._TRANSPORT}


def create_topic(options=""):
    topic = f"test-{secrets.token_hex(4)}"
    dmq(f"topic create {topic} --partitions {PARTITIONS} {options}")
    return topic


class Writer(threading.Thread):
    """An idempotent producer with acks=all, whose keys are its name and a number."""

    def __init__(self, name, bootstrap, topic):
        super().__init__(name=name, daemon=True)
        self.topic = topic
        self.sent = 0
        self.latencies = {}
        self.errors = []
        self.stopping = threading.Event()
        settings = {"bootstrap.servers": bootstrap, "acks": "all", "enable.idempotence": True}
        self.producer = Producer(LOGIN | settings | {"error_cb": self.on_error, "log_level": 0})

    def on_error(self, error):
        if error.code() not in CONNECTION_EVENTS or "timed out" in error.str():
            say(f"{self.name}: {error}")
        if error.code() not in CONNECTION_EVENTS:
            self.errors.append(str(error))

    def on_delivery(self, error, message):
        if error:
            self.errors.append(str(error))
            return
        self.latencies[message.key().decode()] = message.latency()

    def run(self):
        start = time.monotonic()
        while not self.stopping.wait(0.05):
            while self.sent < (time.monotonic() - start) * RECORDS_PER_SECOND:
                key = f"{self.name}-{self.sent}"
                self.producer.produce(self.topic, VALUE, key, self.sent % PARTITIONS, self.on_delivery)
                self.sent += 1
            self.producer.poll(0)

    def wait_for_writes(self):
        """Waits until each partition has acknowledged a record that is sent from now on."""
        keys = [f"{self.name}-{self.sent + 1 + n}" for n in range(PARTITIONS)]
        description = f"all partitions accept writes from {self.name}"
        wait_until(description, lambda: all(key in self.latencies for key in keys), 60)


class Load:
    """One client outside Kubernetes, and one that finds the brokers through the DNS cache."""

    def __init__(self):
        self.topic = create_topic()
        self.writers = [Writer("outside", EXTERNAL, self.topic), Writer("inside", INTERNAL, self.topic)]

    def __enter__(self):
        for writer in self.writers:
            writer.start()
        self.wait_for_writes()
        return self

    def __exit__(self, failure, *_):
        try:
            if not failure:
                self.wait_for_writes()
        finally:
            for writer in self.writers:
                writer.stopping.set()
                writer.join()
                writer.producer.flush(0 if failure else 60)
                slowest = max(writer.latencies.values(), default=0)
                say(f"{writer.name}: {len(writer.latencies)} of {writer.sent} records, slowest write {slowest:.1f} s")
                del writer.producer

    def wait_for_writes(self):
        for writer in self.writers:
            writer.wait_for_writes()

    def check_records(self):
        """Each record was acknowledged, and is in the topic once and in order."""
        stored = collections.defaultdict(list)
        for partition, key in read_keys(self.topic):
            name, number = key.split("-")
            stored[name, partition].append(int(number))
        for writer in self.writers:
            assert not writer.errors, f"{writer.name}: {collections.Counter(writer.errors)}"
            assert len(writer.latencies) == writer.sent
            for partition in range(PARTITIONS):
                assert stored[writer.name, partition] == list(range(partition, writer.sent, PARTITIONS))

    def check_replicas(self):
        smallest = smallest_isr(self.topic)
        say(f"smallest ISR: {smallest}")
        assert smallest >= 2

    def check_undisturbed(self):
        """The promise for planned changes."""
        self.check_replicas()
        self.check_records()
        for writer in self.writers:
            assert max(writer.latencies.values()) <= SLOWEST_WRITE_SECONDS, writer.name

    @contextlib.contextmanager
    def stalled_catch_up(self):
        """Meanwhile, a replica outside the ISR fetches too slowly to return to it."""
        dmq(f"topic config {self.topic} -c 'follower.replication.throttled.replicas=*'")
        dmq("cluster config -c follower.replication.throttled.rate=4096")
        yield
        dmq("cluster config --reset follower.replication.throttled.rate")


def read_keys(topic):
    settings = {"bootstrap.servers": EXTERNAL, "group.id": "readers", "enable.partition.eof": True}
    keys, ended, deadline = [], set(), time.monotonic() + 90
    with contextlib.closing(Consumer(LOGIN | settings | {"enable.auto.commit": False})) as consumer:
        consumer.assign([TopicPartition(topic, partition, OFFSET_BEGINNING) for partition in range(PARTITIONS)])
        while len(ended) < PARTITIONS:
            assert time.monotonic() < deadline, f"only the partitions {ended} of {topic} can be read"
            for message in consumer.consume(1000, 0.2):
                if not message.error():
                    keys.append((message.partition(), message.key().decode()))
                else:
                    assert message.error().code() == KafkaError._PARTITION_EOF, message.error()
                    ended.add(message.partition())
    return keys


def partitions(topic):
    return query(f"topic describe {topic}")["partitions"]


def smallest_isr(topic):
    """Reads all states that the partitions have ever had from the history of the metadata."""
    current = partitions(topic)
    states = []
    for entry in query(f"metadata history --topic {topic} --since 0 --limit 1000"):
        changed = entry["after"].get("topic", entry["after"]).get("partitions", [])
        states += changed
        if changed:
            summary = " ".join(f"{it['id']}:{it.get('leader')}{it['isr']}".replace(" ", "") for it in changed)
            print(time.strftime("  %T", time.localtime(entry["time"] / 1000)), summary)
    # Each change raises the epoch by one, so a gap would reveal a change that is missing here.
    for partition in current:
        epochs = {state["partitionEpoch"] for state in states if state["id"] == partition["id"]}
        assert epochs >= set(range(partition["partitionEpoch"] + 1)), f"the history of {partition} has a gap"
    return min(len(state["isr"]) for state in states)
