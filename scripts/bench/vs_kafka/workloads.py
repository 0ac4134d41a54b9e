"""The workloads. Each one takes a cluster and the seconds of a measurement, and returns numbers by name."""

import contextlib
import json
import subprocess
import time
from collections.abc import Callable
from dataclasses import dataclass
from functools import cache, partial

import slow_disk
from clusters import DMQ, SCRIPTS, TARGET, run
from counters import Window, synced_bandwidth

LOAD = TARGET / "kafka-load"
REPLICAS = 3
BACKLOG_RATE = 50_000
SMALL_SEGMENTS = f"segment.bytes={2**20}"

STEADY = {"partitions": 6, "producers": 4, "rate": 5000, "linger": 0, "consumers": 1}
KEYED_MAX = {"partitions": 300, "producers": 50, "keyed": True}
KEYED = KEYED_MAX | {"rate": 5000, "consumers": 1}
BULK = {"partitions": 6, "producers": 2}
COMPRESSED = {codec: BULK | {"size": 300, "codec": codec} for codec in ("lz4", "zstd", "snappy", "gzip")}
MAIN_LOADS = {"bulk": BULK, "lz4": COMPRESSED["lz4"], "zstd": COMPRESSED["zstd"], "keyed": KEYED}


@dataclass
class Workload:
    measure: Callable
    with_kafka: bool = True
    # Timeouts determine the results of failovers and rebalances, and a killed JVM starts cold.
    needs_warm_jvm: bool = True
    needs_grown_journal: bool = False
    # Returns additional variables for the processes of DistributedMQ.
    environment: Callable = dict


def load_command(cluster, command, **options):
    flags = [f"-{name.replace('_', '-')}={value}" for name, value in options.items()]
    return [LOAD, f"-brokers={cluster.bootstrap}", *flags, command]


def step(cluster, command, **options):
    """Creates, fills or deletes topics. Returns the seconds that it took."""
    return json.loads(run(*load_command(cluster, command, **options)))["seconds"]


def new_name():
    return f"load{time.time_ns()}"


@contextlib.contextmanager
def filled_topic(cluster, size=0, **options):
    options["topic"] = new_name()
    step(cluster, "create", **options)
    try:
        step(cluster, "fill", size=size, **options)
        yield options["topic"]
    finally:
        step(cluster, "delete", **options)


@cache
def external_producers(library):
    """Builds the producers that use `java` or `librdkafka`, and returns their command."""
    sources, built = SCRIPTS / "kafka-load/producers", TARGET / f"{library}-producers"
    if library == "librdkafka":
        run("cc", "-std=gnu23", "-O2", "-pthread", "-o", built, sources / "librdkafka.c", "-lrdkafka")
        return [built]
    jars = run(SCRIPTS.parent / "compat/kafka-tools.sh", "jars").strip()
    run("javac", "-proc:none", "-cp", f"{jars}/*", "-d", built, sources / "Producers.java")
    return ["java", "-cp", f"{built}:{jars}/*", f"-Dlog4j2.configurationFile={jars}/log4j2.properties", "Producers"]


def records(cluster, seconds, partitions, settings="", meanwhile=dict, library=None, **options):
    with filled_topic(cluster, partitions=partitions, settings=settings) as topic:
        pids = cluster.pids()
        # The JVM of the Java client starts cold in each run.
        warm_up = 3 * min(seconds, 10) if library == "java" else min(seconds, 3)
        command = load_command(cluster, "measure", topic=topic, duration=f"{seconds}s", warm_up=f"{warm_up}s", **options)
        command += external_producers(library) if library else []
        with subprocess.Popen(command, stdout=subprocess.PIPE, text=True) as client:
            client.stdout.readline()
            window = Window(pids)
            result = meanwhile()
            client.stdout.readline()
            result |= window.close() | json.load(client.stdout)
    if result["recordsPerSecond"]:
        result["cpuMicrosPerRecord"] = result["serverCores"] / result["recordsPerSecond"] * 1e6
    # The client counts the bytes before compression.
    if (stored := result.pop("bytes") / seconds / 1e6) and "codec" not in options:
        result["storedMBPerSecond"] = REPLICAS * stored
        result["cpuSecondsPerGB"] = result["serverCores"] / stored * 1000
        if "diskWrittenMBPerSecond" in result:
            result["writeAmplification"] = result["diskWrittenMBPerSecond"] / result["storedMBPerSecond"]
    return result


def grow_journal(cluster):
    """A new broker fills the files of its journal with zeros, once. That is not the cost of a workload."""
    records(cluster, 3, **KEYED_MAX)
    cluster.settle()


def bulk(cluster, seconds):
    bandwidth = synced_bandwidth()
    cluster.settle()
    result = records(cluster, seconds, **BULK)
    return result | {"shareOfDisk": result.get("storedMBPerSecond", 0) / bandwidth}


def on_slow_disk(cluster, seconds, **options):
    with slow_disk.limited_writes(cluster.pids()):
        return records(cluster, seconds, **options)


def backlog(cluster, seconds):
    with filled_topic(cluster, partitions=6, size=1024, records=BACKLOG_RATE * seconds // 6) as topic:
        cluster.evict(topic)
        # A real consumer has its own machine, and takes no CPU time from the brokers.
        reader = ["nice", "-n", 19, *load_command(cluster, "backlog", topic=topic, rate=BACKLOG_RATE, duration=f"{seconds}s")]
        return records(cluster, seconds, **STEADY, meanwhile=lambda: json.loads(run(*reader)))


def many_topics(cluster, _seconds):
    options = {"topic": new_name(), "topics": 5000, "partitions": 1, "size": 0}
    return {f"{command}Seconds": step(cluster, command, **options) for command in ("create", "fill", "delete")}


def idle_partitions(cluster, seconds, count):
    isr_changes = lambda: cluster.metric("storage-services", "dmq_replication_isr_changes")
    # The same cluster is the baseline, because many partitions may need another file system.
    alone = records(cluster, seconds, **STEADY)
    cluster.settle()
    before = isr_changes() if cluster.name == "dmq" else None
    start = time.monotonic()
    with filled_topic(cluster, topics=count // 1000, partitions=1000):
        result = {"partitions": count, "readySeconds": time.monotonic() - start}
        cluster.settle()
        window = Window(cluster.pids())
        time.sleep(seconds)
        idle = window.close()
        result |= {"idleCores": idle["serverCores"], "idleRssMiB": idle["largestRssMiB"]}
        result |= records(cluster, seconds, **STEADY)
        result |= {"aloneP50Ms": alone["endToEndP50Ms"], "aloneP99Ms": alone["endToEndP99Ms"]}
        # A restart would leave Kafka with a cold JVM.
        if cluster.name == "dmq":
            result["isrChanges"] = isr_changes() - before
            result["restartSeconds"] = cluster.restart_broker()
    return result


def dmq_bench(*arguments):
    return json.loads(run(DMQ, "bench", *arguments, "-o", "json"))


def lab_bench(*arguments):
    return json.loads(run(DMQ.with_name("dmq-lab"), "bench", *arguments, "-o", "json"))


def flatten(report):
    fields = ("perSecond", "p50Ms", "p99Ms", "refused")
    return {f"{one['name']}: {field}": one[field] for one in report["figures"] for field in fields if one.get(field)}


def coordinator(cluster, seconds, arguments):
    window = Window(cluster.pids())
    report = lab_bench(*arguments.split(), "--seconds", seconds, "--bootstrap", cluster.bootstrap)
    return window.close() | flatten(report)


def failover(cluster, seconds, arguments):
    return flatten(lab_bench(*arguments.split(), "--within", 3 * seconds, *cluster.failover_options()))


def write_and_read(cluster, seconds, tls):
    """Uses one replica, because Kafka's brokers replicate without TLS."""
    topic = new_name()
    address = [cluster.tls_bootstrap, "--security-directory", cluster.security] if tls else [cluster.bootstrap]
    options = ["--topic", topic, "--records", 50_000 * seconds, "--bootstrap", *address]
    layout = ["--partitions", 6, "--replication-factor", 1, "--config", "min.insync.replicas=1"]
    window = Window(cluster.pids())
    result = {
        "writtenPerSecond": dmq_bench("produce", *options, *layout)["recordsPerSecond"],
        "readPerSecond": dmq_bench("consume", *options)["recordsPerSecond"],
        **window.close(),
    }
    if cluster.name == "kafka":
        step(cluster, "delete", topic=topic)
    return result


# In the order in which they run. Those that may leave Kafka overloaded or cold are last.
WORKLOADS = {
    "steady": Workload(partial(records, **STEADY)),
    "single": Workload(partial(records, partitions=1, producers=1, rate=200, linger=0, consumers=1)),
    "fan-out": Workload(partial(records, partitions=6, producers=4, rate=1000, consumers=20)),
    "keyed": Workload(partial(records, **KEYED), needs_grown_journal=True),
    "keyed-light": Workload(partial(records, **KEYED | {"rate": 500})),
    "keyed-max": Workload(partial(records, **KEYED_MAX), needs_grown_journal=True),
    "bulk": Workload(bulk),
    "bulk-small": Workload(partial(records, **BULK, size=100)),
    **{codec: Workload(partial(records, **load), needs_grown_journal=True) for codec, load in COMPRESSED.items()},
    **{
        f"keyed-{codec}": Workload(partial(records, **COMPRESSED[codec] | KEYED_MAX), needs_grown_journal=True)
        for codec in ("lz4", "zstd")
    },
    **{
        f"{name}-{library}": Workload(partial(records, **load, library=library), needs_grown_journal=True)
        for library in ("java", "librdkafka")
        for name, load in MAIN_LOADS.items()
    },
    "slow-disk": Workload(partial(on_slow_disk, **KEYED), environment=slow_disk.environment, needs_grown_journal=True),
    "steady-slow-disk": Workload(partial(on_slow_disk, **STEADY), environment=slow_disk.environment, with_kafka=False),
    "retention": Workload(partial(records, **STEADY, settings=f"{SMALL_SEGMENTS},retention.ms=1000")),
    "tier": Workload(
        partial(records, **STEADY, settings=f"{SMALL_SEGMENTS},remote.storage.enable=true,local.retention.ms=1000"),
        with_kafka=False,
    ),
    "backlog": Workload(backlog),
    "plaintext": Workload(partial(write_and_read, tls=False)),
    "tls": Workload(partial(write_and_read, tls=True), environment=lambda: {"SECURE": "1"}),
    "commits": Workload(partial(coordinator, arguments="groups --parts commits")),
    "transactions": Workload(partial(coordinator, arguments="transactions --parts sequential,concurrent,throughput")),
    "share-groups": Workload(partial(coordinator, arguments="share-groups --consumers 4 --records 1000000")),
    "rebalances": Workload(partial(coordinator, arguments="groups --parts start,join --times 3"), needs_warm_jvm=False),
    "wide": Workload(partial(records, partitions=3000, producers=10, keyed=True, rate=2000, consumers=1)),
    "topics": Workload(many_topics, with_kafka=False),
    "partitions-1000": Workload(partial(idle_partitions, count=1000)),
    "partitions-10000": Workload(partial(idle_partitions, count=10_000)),
    # Kafka needs two memory maps for each replica, and Linux allows 65,530 by default.
    "partitions-100000": Workload(partial(idle_partitions, count=100_000), with_kafka=False),
    "group-failover": Workload(partial(failover, arguments="groups --parts outage"), needs_warm_jvm=False),
    "transaction-failover": Workload(partial(failover, arguments="transactions --parts outage"), needs_warm_jvm=False),
}
