"""Summarizes the runs as Markdown, and compares them with the targets."""

import statistics
from dataclasses import dataclass

P50, P99, CPU = "endToEndP50Ms", "endToEndP99Ms", "cpuMicrosPerRecord"


@dataclass
class Target:
    """A bound for a result of DistributedMQ. It is a factor if `of` names a system, a workload and a field."""

    workload: str
    field: str
    sign: str
    bound: float
    of: tuple | None = None
    plus: float = 0


def of_kafka(workload, field, sign, bound):
    return Target(workload, field, sign, bound, ("kafka", workload, field))


TARGETS = [
    of_kafka("steady", P50, "<=", 0.2),
    of_kafka("steady", P99, "<=", 0.2),
    of_kafka("keyed", CPU, "<=", 0.45),
    of_kafka("keyed", P99, "<=", 0.1),
    Target("keyed", "diskWritesPerSecond", "<=", 2000),
    Target("keyed", "writeAmplification", "<=", 2.5),
    of_kafka("keyed-max", "recordsPerSecond", ">=", 2),
    of_kafka("keyed-max", "ackP99Ms", "<=", 0.7),
    *(of_kafka(codec, "recordsPerSecond", ">=", 1.1) for codec in ("lz4", "zstd")),
    of_kafka("single", CPU, "<=", 0.4),
    # One of the next two is enough.
    of_kafka("bulk", "recordsPerSecond", ">=", 1.5),
    Target("bulk", "shareOfDisk", ">=", 0.9),
    of_kafka("bulk", "cpuSecondsPerGB", "<=", 0.35),
    Target("steady-slow-disk", P99, "<=", 1, ("dmq", "steady", P99), plus=5),
    *(
        Target(name, "peakRssMiB", "<=", 256)
        for name in ("keyed", "keyed-max", "lz4", "zstd", "single", "bulk", "steady-slow-disk")
    ),
    Target("wide", P50, "<=", 48),
    Target("slow-disk", P99, "<=", 2, ("dmq", "keyed", P99), plus=5),
    *(Target(name, P99, "<=", 1.5, ("dmq", "steady", P99)) for name in ("retention", "tier", "backlog")),
    Target("tls", "readPerSecond", ">=", 0.75, ("dmq", "plaintext", "readPerSecond")),
    Target("share-groups", "stored records: fetch and acknowledge: perSecond", ">=", 0.7,
           ("dmq", "plaintext", "readPerSecond")),
    Target("transactions", "records in transactions of 100 ms: perSecond", ">=", 0.97,
           ("dmq", "transactions", "records without transactions: perSecond")),
    Target("topics", "createSeconds", "<=", 5),
    Target("topics", "deleteSeconds", "<=", 5),
    Target("partitions-100000", "idleCores", "<=", 0.15),
    Target("partitions-100000", "idleRssMiB", "<=", 600),
    Target("partitions-100000", P99, "<=", 1.3, ("dmq", "partitions-100000", "aloneP99Ms")),
    Target("partitions-100000", "readySeconds", "<=", 60),
    Target("partitions-100000", "restartSeconds", "<=", 30),
    Target("partitions-100000", "isrChanges", "<=", 0),
]


def number(value):
    return f"{value:,.0f}" if value >= 100 else f"{value:.3g}"


class Results:
    """Runs, each with `system`, `workload`, `isCold`, `warmUpTimedOut` and `values`."""

    def __init__(self, runs):
        self.runs = runs

    def workloads(self):
        return list(dict.fromkeys(run["workload"] for run in self.runs))

    def values(self, system, workload, field):
        """Returns a field of all runs, except for those with a cold JVM."""
        runs = [run for run in self.runs if (run["system"], run["workload"]) == (system, workload)]
        return [run["values"][field] for run in runs if field in run["values"] and not run["isCold"]]

    def median(self, *key):
        return statistics.median(values) if (values := self.values(*key)) else None

    def summary(self, *key):
        if len(values := self.values(*key)) < 2:
            return "".join(map(number, values))
        return f"{number(self.median(*key))} ({number(min(values))}-{number(max(values))})"

    def is_overloaded(self, system, workload):
        rates = self.values(system, workload, "rateReached")
        return any(self.values(system, workload, "failed")) or any(rate < 0.99 for rate in rates)

    def warm_up_timed_out(self, workload):
        return any(run.get("warmUpTimedOut") for run in self.runs if run["workload"] == workload)

    def verdict(self, target):
        """Returns the value or ratio as a text, and whether it meets the target."""
        key = ("dmq", target.workload, target.field)
        value = max(self.values(*key), default=None) if target.field == "peakRssMiB" else self.median(*key)
        base = self.median(*target.of) if target.of else 1
        if value is None or not base:
            return "", "not measured"
        limit = target.bound * base + target.plus
        is_met = value >= limit if target.sign == ">=" else value <= limit
        verdict = "met" if is_met and not self.is_overloaded("dmq", target.workload) else "MISSED"
        if target.of and target.of[0] == "kafka" and self.warm_up_timed_out(target.workload):
            verdict += ", but Kafka was not warm"
        return f"{number(value)}, limit {number(limit)}" if target.plus else number(value / base), verdict


def workload_lines(results, workload):
    runs = [run for run in results.runs if run["workload"] == workload]
    yield f"## {workload}\n"
    if cold := sum(run["isCold"] for run in runs):
        yield f"Omitted runs that warmed Kafka up: {cold}.\n"
    if results.warm_up_timed_out(workload):
        yield "Kafka was not warm in time. Increase `--warm-up`.\n"
    for system in ("kafka", "dmq"):
        if results.is_overloaded(system, workload):
            yield f"In some runs, `{system}` failed records or reached less than 99 % of the rate.\n"
    yield "| median (range) | Kafka | DistributedMQ | ratio |\n|---|---|---|---|"
    for field in sorted({field for run in runs for field in run["values"]}):
        keys = [(system, workload, field) for system in ("kafka", "dmq")]
        theirs, ours = (results.median(*key) for key in keys)
        ratio = number(ours / theirs) if theirs and ours else ""
        yield f"| {field} | {' | '.join(results.summary(*key) for key in keys)} | {ratio} |"
    yield ""


def markdown(results):
    return "".join(f"{line}\n" for workload in results.workloads() for line in workload_lines(results, workload))


def targets(results):
    lines = ["## Targets\n\n| workload | field | target | result | |\n|---|---|---|---|---|"]
    for target in TARGETS:
        bound = f"{target.sign} {target.bound}" + (f" of {' '.join(target.of[:2])}" if target.of else "")
        bound += f", plus {target.plus}" if target.plus else ""
        lines.append(f"| {target.workload} | {target.field} | {bound} | {' | '.join(results.verdict(target))} |")
    return "\n".join(lines) + "\n"
