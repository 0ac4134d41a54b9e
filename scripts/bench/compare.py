"""Prints the median, minimum and maximum of each measurement for DistributedMQ and for each other system,
and the ratio of the medians. Then prints the measurements of DistributedMQ that have absolute goals. Reads the
results of bench/kv-vs-etcd.sh or bench/queues.sh.

usage: compare.py RESULTS.jsonl...
"""

import json
import statistics
import sys

# Measurement, field, and the goal for the ratio to the other system's value: a minimum, a maximum or none.
GOALS = [
    ("put-256", "perSecond", ">=", 1.0),
    ("put-1", "p50Ms", "<=", 1.0),
    ("get-64", "perSecond", ">=", 1.0),
    ("get-linearizable-64", "perSecond", ">=", 1.0),
    ("failover", "p99Ms", "<=", 1.0),
    ("jobs-100", "jobsPerSecond", ">=", 1.0),
    ("job", "p50Ms", "", None),
    ("jobs-100-one-copy", "jobsPerSecond", ">=", 0.5),
    ("job-one-copy", "p50Ms", "<=", 2.0),
]

# Measurement of DistributedMQ, field, and the goal for its value. `p99ToIdle` is the ratio to an idle store.
ABSOLUTE_GOALS = [
    ("put-256", "perSecond", ">=", 15_000),
    ("put-1", "p50Ms", "<=", 0.6),
    ("failover", "p99Ms", "<=", 150),
    ("metadata-256", "p99ToIdle", "<=", 2.0),
    ("jobs-100", "jobsPerSecond", ">=", 10_000),
    ("job", "p50Ms", "<=", 5),
    ("delayed", "p99Ms", "<=", 20),
    ("delayed", "early", "<=", 0),
    ("delayed", "lost", "<=", 0),
    ("delayed", "doubled", "<=", 0),
]


def summary(values):
    """Returns the median, minimum and maximum, without decimals for large values."""
    number = lambda value: f"{value:,.0f}" if value >= 1000 else f"{value:g}"
    return f"{number(statistics.median(values))} ({number(min(values))}-{number(max(values))})"


def values_of(results, system, way, measurement, field):
    """Returns a field of all runs of a measurement."""
    key = (system, way, measurement)
    return [result[field] for result in results if (result["system"], result["way"], result["figure"]) == key]


def verdict(value, sign, goal):
    """Returns whether a value meets its goal."""
    return "met" if (value >= goal if sign == ">=" else value <= goal) else "MISSED"


def compare(results, other):
    """Prints the measurements that DistributedMQ and the other system have in common."""
    print(f"{'way':<11} {'measurement':<20} {'field':<22} {other:>34} {'dmq':>34} {'ratio':>7}  goal")
    for way in sorted({result["way"] for result in results}):
        for measurement, field, sign, goal in GOALS:
            theirs, ours = (values_of(results, system, way, measurement, field) for system in (other, "dmq"))
            if not theirs or not ours or not statistics.median(theirs):
                continue
            ratio = statistics.median(ours) / statistics.median(theirs)
            result = f"{sign} {goal}x {verdict(ratio, sign, goal)}" if goal else "-"
            print(
                f"{way:<11} {measurement:<20} {field:<22} {summary(theirs):>34} {summary(ours):>34} {ratio:>6.2f}x  "
                f"{result}"
            )


def check_absolute_goals(results):
    """Prints the measurements of DistributedMQ that have absolute goals."""
    for way in sorted({result["way"] for result in results}):
        for measurement, field, sign, goal in ABSOLUTE_GOALS:
            ours = values_of(results, "dmq", way, measurement, field)
            if ours:
                met = verdict(statistics.median(ours), sign, goal)
                print(f"{way:<11} {measurement:<20} {field:<22} {summary(ours):>34}  {sign} {goal:,} {met}")


def main():
    results = []
    for path in sys.argv[1:]:
        with open(path) as lines:
            results += [json.loads(line) for line in lines]
    for other in sorted({result["system"] for result in results} - {"dmq"}):
        compare(results, other)
    check_absolute_goals(results)


main()
