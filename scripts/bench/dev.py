#!/usr/bin/env python3
"""Measures `dmq dev`: the time until it is ready, the first record of a new group, and its memory.

Usage: scripts/bench/dev.py [DMQ [RUNS]]

Needs Linux and `pip install confluent-kafka`. Each measurement has a new cluster, so it includes
the costs of the first client. The exit code is 1 if a median exceeds its limit.
"""

import json
import signal
import statistics
import subprocess
import sys
import time
import urllib.request
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

import confluent_kafka as kafka

DMQ = sys.argv[1] if len(sys.argv) > 1 else "target/release/dmq"
RUNS = int(sys.argv[2]) if len(sys.argv) > 2 else 5
TIME_LIMIT_MS = 300
MEMORY_LIMIT_MIB = 60
DEADLINE_S = 30
CLUSTER_FILE = """{version: 1, topics: {orders: {partitions: 3}},
                   groups: {shared: {settings: {share.auto.offset.reset: earliest}}}}"""


class Cluster:
    """A running `dmq dev` with the topic `orders`."""

    def __enter__(self):
        started = time.monotonic()
        command = [DMQ, "dev", "-o", "json", "--file", "/dev/stdin"]
        self.process = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.process.stdin.write(CLUSTER_FILE)
        self.process.stdin.close()
        self.addresses = json.loads(self.process.stdout.readline())
        self.ready_ms = elapsed_ms(started)
        self.config = {"bootstrap.servers": self.addresses["bootstrap"]}
        return self

    def __exit__(self, *_):
        self.process.send_signal(signal.SIGINT)
        self.process.wait()

    def post(self, path, body):
        url = self.addresses["restUrl"] + "/api/v1" + path
        request = urllib.request.Request(url, json.dumps(body).encode(), {"content-type": "application/json"})
        with urllib.request.urlopen(request, timeout=DEADLINE_S) as response:
            return json.load(response)

    def memory_mib(self, field):
        lines = Path(f"/proc/{self.process.pid}/status").read_text().splitlines()
        return next(int(line.split()[1]) for line in lines if line.startswith(field + ":")) / 1024


def elapsed_ms(started):
    return (time.monotonic() - started) * 1000


def poll_until_record(poll, started):
    while not poll():
        if time.monotonic() - started > DEADLINE_S:
            raise TimeoutError(f"no record within {DEADLINE_S} s")
    return elapsed_ms(started)


def first_record(create):
    started = time.monotonic()
    consumer = create()
    consumer.subscribe(["orders"])
    result = poll_until_record(lambda: consumer.poll(0.005), started)
    consumer.close()
    return result


def consumer_group(cluster, protocol):
    group = {"group.id": protocol, "group.protocol": protocol, "auto.offset.reset": "earliest"}
    return first_record(lambda: kafka.Consumer(cluster.config | group))


def share_group(cluster):
    return first_record(lambda: kafka.ShareConsumer(cluster.config | {"group.id": "shared"}))


def rest_group(cluster):
    request = {"topics": ["orders"], "maxWaitMs": 1000}
    return poll_until_record(lambda: cluster.post("/groups/rest/poll", request)["records"], time.monotonic())


def transaction(cluster):
    started = time.monotonic()
    producer = kafka.Producer(cluster.config | {"transactional.id": "first"})
    producer.init_transactions(DEADLINE_S)
    producer.begin_transaction()
    producer.produce("orders", b"paid")
    producer.commit_transaction(DEADLINE_S)
    return elapsed_ms(started)


CLIENTS = {
    "first record, classic group": lambda cluster: consumer_group(cluster, "classic"),
    "first record, consumer protocol": lambda cluster: consumer_group(cluster, "consumer"),
    "first record, share group": share_group,
    "first record, REST group": rest_group,
    "first transaction": transaction,
}


def measure():
    """Yields the name, the unit, the limit and the value of each measurement."""
    record = {"records": [{"value": "hello"}]}
    for name, client in CLIENTS.items():
        with Cluster() as cluster:
            yield "ready", "ms", TIME_LIMIT_MS, cluster.ready_ms
            cluster.post("/topics/orders/records", record)
            yield name, "ms", TIME_LIMIT_MS, client(cluster)
    with Cluster() as cluster:
        cluster.post("/topics/orders/records", record)
        for client in CLIENTS.values():
            client(cluster)
        yield "resident memory after all clients", "MiB", MEMORY_LIMIT_MIB, cluster.memory_mib("VmRSS")
        yield "  of which not shared", "MiB", None, cluster.memory_mib("RssAnon")
        yield "  highest since the start", "MiB", None, cluster.memory_mib("VmHWM")
    started = time.monotonic()
    with ThreadPoolExecutor(10) as pool:
        list(pool.map(lambda _: subprocess.run([DMQ, "dev", "true"], check=True), range(10)))
    yield "ten at once, from start to exit", "ms", None, elapsed_ms(started)


def main():
    results = {}
    for _ in range(RUNS):
        for name, unit, limit, value in measure():
            results.setdefault((name, unit, limit), []).append(value)
    print(f"{'':40}{'median':>8}{'maximum':>9}{'limit':>7}")
    is_exceeded = False
    for (name, unit, limit), values in results.items():
        median = statistics.median(values)
        is_exceeded |= limit is not None and median > limit
        print(f"{name + ', ' + unit:40}{median:8.0f}{max(values):9.0f}{limit or '-':>7}")
    return int(is_exceeded)


if __name__ == "__main__":
    sys.exit(main())
