"""Clients that log in over TLS, and the history of their records.

| topic | writers | readers |
|---|---|---|
| payments | librdkafka and Java, idempotent | librdkafka and Java |
| ledger | Java, in transactions | librdkafka, in a group |
"""

import collections
import itertools
import os
import subprocess
import threading
import time

from confluent_kafka import Consumer, KafkaError, Producer, TopicPartition

from host import HERE
from network import background, wait_until

PARTITIONS, RECORDS_PER_SECOND = 6, 30
LIBRDKAFKA, JAVA = 1, 2
#: The topic and the writer of each kind of write.
STREAMS = {"librdkafka": ("payments", LIBRDKAFKA), "Java": ("payments", JAVA), "transactions": ("ledger", JAVA)}
READERS = [("payments", "librdkafka"), ("payments", "Java"), ("ledger", "librdkafka")]
#: With the defaults, the outages would only show that a client waits 30 or 60 s for a silent host.
TIMEOUTS = {
    "java": {"request.timeout.ms": 5000, "socket.connection.setup.timeout.ms": 5000},
    "librdkafka": {"socket.timeout.ms": 5000, "socket.connection.setup.timeout.ms": 5000},
}

#: A line of the file that `dmq-lab drill check` reads. The detail of a read is its reader.
Event = collections.namedtuple("Event", "partition event writer number offset sent_us ended_us detail")


def now():
    return time.time_ns() // 1000


class Workload:
    def __init__(self, cluster, out):
        self.cluster, self.out, self.events = cluster, out, collections.defaultdict(list)
        #: For each topic, writer and partition: when the newest acknowledged record was sent.
        self.newest = collections.defaultdict(int)
        for topic in "payments", "ledger":
            self.create_topic(topic)
        cluster.shell("dmq acl add shop write --transactional-id ledger")
        self.settings = self.client_config("librdkafka") | {"log_level": 0}
        properties = cluster.dir / "java.properties"
        properties.write_text("".join(f"{name}={value}\n" for name, value in self.client_config("java").items()))
        jars = os.environ["KAFKA_JARS"]
        self.java = subprocess.Popen(
            ["java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", f"{jars}/*", f"-Dlog4j2.configurationFile={jars}/log4j2.properties",
             HERE / "Clients.java", properties, str(PARTITIONS), str(RECORDS_PER_SECOND)],
            stdin=subprocess.PIPE, stdout=subprocess.PIPE, stderr=(out / "java.log").open("w"), text=True)
        cluster.callback(self.java.kill)
        self.java_is_done = threading.Event()
        background(self.listen_to_java)
        self.stop_writer = self.start_writer("payments", {"enable.idempotence": True})
        background(self.read, "payments")
        background(self.read_in_group, "ledger")

    def create_topic(self, topic, options=""):
        self.cluster.shell(f"""dmq allow shop produce {topic}
                               dmq allow shop consume {topic} --group billing
                               dmq topic create {topic} --partitions {PARTITIONS} {options}""")

    def client_config(self, client):
        text = self.cluster.shell(f"dmq client-config {client} --user shop --password-file shop.password")
        text = text.replace("PASSWORD", (self.cluster.home / "shop.password").read_text().strip())
        return dict(line.split("=", 1) for line in text.splitlines()) | TIMEOUTS[client]

    def add(self, topic, event):
        self.events[topic].append(event)
        if event.event == "acknowledged":
            key = topic, event.writer, event.partition
            self.newest[key] = max(self.newest[key], event.sent_us)

    def listen_to_java(self):
        for line in self.java.stdout:
            topic, *columns = line.removesuffix("\n").split("\t")
            if columns:
                self.add(topic, Event(*(int(it) if it.isdigit() else it for it in columns)))
            else:
                self.java_is_done.set()

    def start_writer(self, topic, settings):
        """Returns a function that stops the writer, and waits for its results."""
        producer, ended = Producer(self.settings | settings), threading.Event()

        def report(error, record):
            _, number, sent = map(int, record.value().split())
            result, offset = ("unknown", "") if error else ("acknowledged", record.offset())
            self.add(topic, Event(number % PARTITIONS, result, LIBRDKAFKA, number, offset, sent, now(), error.name() if error else ""))

        def write():
            for number in itertools.takewhile(lambda _: not ended.is_set(), itertools.count()):
                producer.produce(topic, f"{LIBRDKAFKA} {number} {now()}", partition=number % PARTITIONS, on_delivery=report)
                due = time.monotonic() + 1 / RECORDS_PER_SECOND
                while (pause := due - time.monotonic()) > 0:
                    producer.poll(max(pause, 0.001))
            producer.flush()

        thread = threading.Thread(target=write, daemon=True)
        thread.start()
        return lambda: (ended.set(), thread.join())

    def consumer(self, settings):
        return Consumer(self.settings | {"group.id": "billing", "auto.offset.reset": "earliest", "isolation.level": "read_committed"} | settings)

    def assigned_consumer(self, topic):
        consumer = self.consumer({"enable.auto.commit": False, "enable.partition.eof": True})
        consumer.assign([TopicPartition(topic, partition, 0) for partition in range(PARTITIONS)])
        return consumer

    def add_record(self, event, record):
        writer, number, sent = map(int, record.value().split())
        self.add(record.topic(), Event(record.partition(), event, writer, number, record.offset(), sent, now(), "librdkafka"))

    def read(self, topic):
        consumer = self.assigned_consumer(topic)
        while True:
            if not (record := consumer.poll()).error():
                self.add_record("read", record)

    def read_in_group(self, topic):
        consumer, seen = self.consumer({"group.protocol": "consumer"}), set()
        consumer.subscribe([topic])
        while True:
            # After a rebalance, a member rightly returns to its committed offsets.
            if not (record := consumer.poll()).error() and (key := (record.partition(), record.offset(), record.value())) not in seen:
                seen.add(key)
                self.add_record("read", record)

    def read_final_log(self, topic):
        consumer, open_partitions = self.assigned_consumer(topic), set(range(PARTITIONS))
        deadline = time.monotonic() + 120
        while open_partitions:
            assert time.monotonic() < deadline, f"cannot read the partitions {open_partitions} of {topic}"
            for record in consumer.consume(10_000, 0.5):
                if not record.error():
                    self.add_record("stored", record)
                elif record.error().code() == KafkaError._PARTITION_EOF:
                    open_partitions.discard(record.partition())
        consumer.close()

    def is_writing(self, since, streams=STREAMS.values()):
        """Whether each partition has acknowledged a record of each writer that was sent after this time."""
        return all(self.newest[*stream, partition] > since for stream in streams for partition in range(PARTITIONS))

    def acknowledged(self, stream, begin, end):
        topic, writer = stream
        return [it for it in self.events[topic] if it.event == "acknowledged" and it.writer == writer and begin <= it.ended_us < end]

    def longest_outage(self, stream, begin, end):
        """Returns the longest time in which a partition has acknowledged nothing, in seconds."""
        events = self.acknowledged(stream, begin, end)
        times = (sorted([begin, end, *(it.ended_us for it in events if it.partition == partition)]) for partition in range(PARTITIONS))
        return max(later - earlier for row in times for earlier, later in itertools.pairwise(row)) / 1e6

    def count(self, topic, event, reader=None):
        return sum(it.event == event and reader in (None, it.detail) for it in self.events[topic])

    def check(self, topic, reader=None):
        """Returns the violations that the history checker of the drills finds, or an empty text."""
        events = [it for it in self.events[topic] if it.event != "read" or it.detail == reader]
        if topic == "ledger":
            # The checker allows no gaps, but markers and aborted records take offsets.
            positions = collections.defaultdict(itertools.count)
            events = [it._replace(offset=next(positions[it.partition, it.event])) if it.offset != "" else it for it in events]
        file = self.out / f"{topic}-{reader or 'unread'}.tsv"
        file.write_text("".join("\t".join(map(str, line)) + "\n" for line in [Event._fields, *events]))
        done = subprocess.run([os.environ["DMQ_LAB"], "drill", "check", file], capture_output=True, text=True)
        assert done.returncode in (0, 6), done.stderr
        return done.stderr if done.returncode else ""

    def finish(self):
        """Stops the writers, and returns the problems."""
        self.java.stdin.close()
        self.stop_writer()
        assert self.java_is_done.wait(300), "the Java writers do not end; see java.log"
        # A commit is acknowledged before its markers are written.
        self.cluster.shell("! dmq transaction list | grep Prepare", seconds=60)
        for topic in "payments", "ledger":
            self.read_final_log(topic)
        problems = []
        for topic, reader in READERS:
            if not wait_until(lambda: self.count(topic, "read", reader) >= self.count(topic, "stored"), 120):
                problems.append(f"{reader} does not read {topic} to its end")
            if violations := self.check(topic, reader):
                problems.append(f"{topic}, as {reader} has read it: {violations}")
        return problems
