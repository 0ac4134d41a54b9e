"""The clients, with their default timeouts. A write is [sent at, seconds or None, partition, succeeded]."""

import itertools
import random
import threading
import time

from confluent_kafka import Consumer, KafkaException, Producer, TopicPartition

from hosts import HERE, JAVA, http
from network import REST_PORT, background, ip

TOPIC = "orders"
#: Topics with three partitions. Each group reads the one with its name.
SMALL_TOPICS = ["transactions", "group-0", "group-1", "group-2"]
RECORDS_PER_SECOND = 100


class Clients:
    def __init__(self, hosts, partitions, has_rest):
        self.hosts, self.ended = hosts, threading.Event()
        self.settings = {"bootstrap.servers": hosts.bootstrap, "log_level": 0}
        self.writes, self.offsets = {}, []
        hosts.spawn("java", [*JAVA, "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", HERE / "Writer.java",
                             hosts.bootstrap, TOPIC, partitions, RECORDS_PER_SECOND])
        background(self.produce, "librdkafka", range(partitions))
        # The ids have their coordinators on all three brokers.
        for number in range(3):
            self.repeat("transactions", self.transaction(f"client-{number}"))
            self.repeat("groups", self.round_trip(f"group-{number}", "consumer" if number % 2 else "classic"))
        if has_rest:
            api = f"http://{ip(1)}:{REST_PORT}/api/v1"
            self.repeat("REST", lambda: http(f"{api}/topics/{TOPIC}/records", {"records": [{"key": str(random.random()), "value": "x"}]}))
            self.repeat("jobs", lambda: http(f"{api}/queues/q{random.randrange(6)}/jobs?create=true", {"jobs": [{"body": 1}]}))

    def produce(self, name, partitions):
        producer = Producer(self.settings | {"acks": "all", "enable.idempotence": True})
        writes = self.writes.setdefault(name, [])
        start = time.time()
        for number in itertools.takewhile(lambda _: not self.ended.is_set(), itertools.count()):
            while (pause := start + number / RECORDS_PER_SECOND - time.time()) > 0:
                producer.poll(pause)
            write = [time.time(), None, random.choice(partitions), False]
            writes.append(write)

            def done(error, record, write=write):
                write[1], write[3] = time.time() - write[0], not error
                if not error:
                    self.offsets.append((record.partition(), record.offset(), record.value()))

            producer.produce(TOPIC, str(number).ljust(100), partition=write[2], on_delivery=done)
        producer.flush(30)

    def transaction(self, name):
        """Returns a function that writes a record and commits an offset of a group in a transaction."""
        producer = Producer(self.settings | {"transactional.id": name})
        group = Consumer({"group.id": name, "log_level": 0}).consumer_group_metadata()
        producer.init_transactions(120)

        def commit():
            producer.begin_transaction()
            try:
                producer.produce("transactions", "x", partition=random.randrange(3))
                producer.send_offsets_to_transaction([TopicPartition("transactions", 0, 1)], group)
                producer.commit_transaction()
            except KafkaException:
                producer.abort_transaction()
                raise

        return commit

    def round_trip(self, group, protocol):
        """Returns a function that writes a record, reads it as a member of a group, and commits its offset."""
        producer = Producer(self.settings | {"enable.idempotence": True})
        consumer = Consumer(self.settings | {"group.id": group, "group.protocol": protocol,
                                             "enable.auto.commit": False, "auto.offset.reset": "earliest"})
        consumer.subscribe([group])

        def commit():
            value = random.randbytes(8)
            producer.produce(group, value, partition=random.randrange(3))
            producer.flush()
            while (record := consumer.poll()).error() or record.value() != value:
                pass
            consumer.commit(record, asynchronous=False)

        return commit

    def repeat(self, name, request):
        writes = self.writes.setdefault(name, [])

        def work():
            while not self.ended.wait(0.1):
                writes.append(write := [time.time(), None, None, False])
                try:
                    request()
                    write[3] = True
                except (OSError, KafkaException):
                    pass
                write[1] = time.time() - write[0]

        background(work)

    def all_writes(self):
        java, by_id = {"sent": [], "began": []}, {}
        for kind, *fields in map(str.split, (self.hosts.dir / "java.log").read_text().splitlines()[:-1] or ["-"]):
            if kind in java:
                by_id[fields[0]] = [float(fields[1]), None, int(fields[2]), False]
                java[kind].append(by_id[fields[0]])
            elif kind in ("done", "failed"):
                by_id[fields[0]][1::2] = float(fields[1]), kind == "done"
        others = {name: [list(it) for it in writes] for name, writes in list(self.writes.items())}
        return {"Java": java["sent"], "Java transactions": java["began"]} | others

    def count_lost(self):
        """Returns the number of records that librdkafka has had acknowledged, but that cannot be read at their offset."""
        missing = set(self.offsets)
        consumer = Consumer(self.settings | {"group.id": "check", "enable.auto.commit": False})
        consumer.assign([TopicPartition(TOPIC, partition, 0) for partition in {it[0] for it in missing}])
        deadline = time.time() + 120
        while missing and time.time() < deadline:
            missing -= {(it.partition(), it.offset(), it.value()) for it in consumer.consume(10_000, 0.5)}
        return len(missing)
