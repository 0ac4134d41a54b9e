"""The results that docs/reference/benchmarks.md and the README show."""

from dataclasses import dataclass

from report import CPU, P50, P99


@dataclass
class Row:
    workload: str
    field: str
    measure: str
    is_rate: bool = False


def latencies(workload):
    return [Row(workload, P50, "latency p50, ms"), Row(workload, P99, "latency p99, ms")]


def rate(workload, field="recordsPerSecond", measure="records/s"):
    return Row(workload, field, measure, is_rate=True)


def idle_partitions(workload):
    return [
        Row(workload, "readySeconds", "creation until each has a record, s"),
        Row(workload, "idleCores", "idle CPU, cores"),
        Row(workload, "idleRssMiB", "largest process, MiB"),
        Row(workload, P99, "latency p99 of `steady`, ms"),
        Row(workload, "restartSeconds", "restart until in sync, s"),
    ]


ROWS = [
    *latencies("steady"),
    Row("steady", "serverCores", "CPU, cores"),
    Row("steady", "largestRssMiB", "largest process, MiB"),
    Row("steady", "diskWritesPerSecond", "disk writes/s"),
    Row("steady", "diskWrittenMBPerSecond", "disk MB/s"),
    *latencies("single"),
    Row("single", CPU, "CPU per record, µs"),
    *latencies("fan-out"),
    *latencies("keyed"),
    Row("keyed", CPU, "CPU per record, µs"),
    Row("keyed", "diskWritesPerSecond", "disk writes/s"),
    *latencies("keyed-light"),
    rate("keyed-max"),
    Row("keyed-max", "ackP99Ms", "acknowledgement p99, ms"),
    rate("bulk"),
    Row("bulk", "cpuSecondsPerGB", "CPU, s per GB"),
    *map(rate, ("bulk-small", "lz4", "zstd", "snappy", "gzip", "keyed-lz4", "keyed-zstd")),
    *(rate(f"{name}-{library}") for name in ("bulk", "lz4", "zstd") for library in ("java", "librdkafka")),
    *(row for name in ("keyed-java", "keyed-librdkafka", "steady-slow-disk") for row in latencies(name)),
    *(row for name in ("slow-disk", "retention", "tier", "backlog", "wide") for row in latencies(name)),
    *(
        rate(name, f"{verb}PerSecond", f"records {verb}/s")
        for name in ("plaintext", "tls")
        for verb in ("written", "read")
    ),
    rate("commits", "commits of one offset: perSecond", "commits/s"),
    rate("transactions", "records in transactions of 100 ms: perSecond", "records/s"),
    rate("share-groups", "stored records: fetch and acknowledge: perSecond"),
    Row("rebalances", "one more joins, consumer: p50Ms", "a member joins, KIP-848, ms"),
    Row("rebalances", "one more joins, classic, eager: p50Ms", "a member joins, classic, ms"),
    *(row for count in (1000, 10_000, 100_000) for row in idle_partitions(f"partitions-{count}")),
    Row("group-failover", "coordinator killed, consumer: p50Ms", "until all members commit, ms"),
    Row("transaction-failover", "coordinator killed until the next commit: p50Ms", "until the next commit, ms"),
]


def winner(row, runs):
    """Names one of two sides only if each of its runs was better than each run of the other."""
    (their_name, theirs), (our_name, ours) = runs.items()
    if not theirs or not ours:
        return ""
    if max(min(theirs), min(ours)) <= min(max(theirs), max(ours)):
        return "neither"
    return our_name if (ours[0] > theirs[0]) == row.is_rate else their_name


def changes(results, baseline):
    lines = ["\n## Changes\n\n| workload | measure | baseline | now | better |\n|---|---|---|---|---|"]
    for row in ROWS:
        key = ("dmq", row.workload, row.field)
        if better := winner(row, {"BASELINE": baseline.values(*key), "now": results.values(*key)}):
            lines.append(f"| {row.workload} | {row.measure} | {baseline.summary(*key)} | {results.summary(*key)} | {better} |")
    return "\n".join(lines) + "\n"


def markdown(results):
    lines = ["| workload | measure | Kafka | DistributedMQ | better |", "|---|---|---|---|---|"]
    previous = None
    for row in ROWS:
        cells, runs = [], {}
        for system, label in (("kafka", "Kafka"), ("dmq", "DistributedMQ")):
            runs[label] = results.values(system, row.workload, row.field)
            cell = results.summary(system, row.workload, row.field)
            cells.append(f"{cell} †" if cell and results.is_overloaded(system, row.workload) else cell)
        if any(cells):
            better = "unknown: Kafka was not warm" if results.warm_up_timed_out(row.workload) else winner(row, runs)
            name = "" if row.workload == previous else f"`{row.workload}`"
            lines.append(f"| {name} | {row.measure} | {' | '.join(cells)} | {better} |")
            previous = row.workload
    return "\n".join(lines) + "\n"
