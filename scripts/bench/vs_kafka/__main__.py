"""Compares DistributedMQ with a warm Apache Kafka on this machine, in alternating runs."""

import argparse
import contextlib
import json
import os
import signal
import subprocess
import sys
import time
from pathlib import Path
from statistics import median

import report
import summary
from clusters import SCRIPTS, TARGET, Dmq, Kafka, run
from workloads import LOAD, WORKLOADS, grow_journal

# The compiler threads of a warm JVM use less than this share of its CPU time.
WARM_SHARE = 0.05
# A result still rises if it improves by more than this factor.
RISE = 1.03
# Runs scatter by more than that, so a new JVM could otherwise seem warm by chance.
FIRST_WARM_UP_SECONDS = 600


def read_runs(path):
    return report.Results([json.loads(line) for line in Path(path).read_text().splitlines()])


def parse_options():
    parser = argparse.ArgumentParser(prog="bench/vs-kafka.sh", description=__doc__)
    parser.add_argument("workloads", nargs="*", metavar="WORKLOAD", help=f"default: {', '.join(WORKLOADS)}")
    parser.add_argument("--runs", type=int, default=3, help="runs of each workload and system (default: 3)")
    parser.add_argument("--seconds", type=int, default=20, help="duration of a measurement (default: 20)")
    parser.add_argument("--warm-up", type=int, default=900, metavar="SECONDS",
                        help="time limit for warming Kafka up with each workload (default: 900)")
    parser.add_argument("--no-kafka", action="store_true", help="measure only DistributedMQ")
    parser.add_argument("--no-plots", action="store_true", help="do not draw the results")
    parser.add_argument("--targets", action="store_true", help="also compare the results with the project's targets")
    parser.add_argument("--baseline", type=read_runs, metavar="FILE",
                        help="also compare DistributedMQ with its results in this runs.jsonl")
    parser.add_argument("--from", type=read_runs, dest="earlier_runs", metavar="FILE",
                        help="measure nothing, and report the runs in this runs.jsonl")
    parser.add_argument("--out", type=Path, default=TARGET / "bench-vs-kafka", metavar="DIR",
                        help="directory for the results (default: target/bench-vs-kafka)")
    options = parser.parse_args()
    if unknown := [name for name in options.workloads if name not in WORKLOADS]:
        parser.error(f"unknown workload '{unknown[0]}'; use one of {', '.join(WORKLOADS)}")
    if min(options.runs, options.seconds) < 1:
        parser.error("--runs and --seconds must be at least 1")
    return options


def measure(cluster, name, options):
    values = WORKLOADS[name].measure(cluster, options.seconds)
    cluster.settle()
    values = {field: round(value, 4) for field, value in values.items()}
    return {"system": cluster.name, "workload": name, "isCold": False, "values": values}


def is_warm(history):
    """Whether the compilers are idle, and the last three runs were not better than the three before."""
    if len(history) < 6:
        return False
    before, after = (
        {field: median(values.get(field, 0) for values in part) for field in history[-1]}
        for part in (history[-6:-3], history[-3:])
    )
    rates = [field for field in after if field.lower().endswith("persecond") and not field.startswith("disk")]
    costs = after.keys() & {report.CPU, report.P50}
    return (
        after["compilerShare"] < WARM_SHARE
        and all(after[field] <= RISE * before[field] for field in rates)
        and all(before[field] <= RISE * after[field] for field in costs)
    )


def warm_up(kafka, name, options):
    """Yields runs that do not count. Returns whether Kafka became warm in time."""
    history, deadline = [], time.monotonic() + options.warm_up
    is_young = lambda: time.monotonic() < kafka.created + FIRST_WARM_UP_SECONDS
    while (is_young() or not is_warm(history)) and time.monotonic() < deadline:
        result = measure(kafka, name, options)
        history.append(result["values"])
        yield result | {"isCold": True}
    return is_warm(history) and not is_young()


def compare(kafka, name, options, failures):
    """Yields the runs of a workload. A failure of one system does not prevent the other's runs."""
    workload = WORKLOADS[name]
    became_warm = None if workload.needs_warm_jvm else True
    with Dmq(workload.environment()) as ours:
        if workload.needs_grown_journal:
            grow_journal(ours)
        for cluster in ([kafka, ours] if kafka and workload.with_kafka else [ours]) * options.runs:
            try:
                if cluster is kafka and became_warm is None:
                    became_warm = yield from warm_up(kafka, name, options)
                yield measure(cluster, name, options) | {"warmUpTimedOut": cluster is kafka and not became_warm}
            except (subprocess.CalledProcessError, OSError, ValueError) as error:
                failures.append(f"{name} failed with {cluster.name}: {error}")
                print(failures[-1], file=sys.stderr)
        failures += [f"{name} has caused a demotion: {line}" for line in ours.demotions()]


def publish(results, options):
    text = report.markdown(results) + (report.targets(results) if options.targets else "")
    text += summary.changes(results, options.baseline) if options.baseline else ""
    (options.out / "summary.md").write_text(summary.markdown(results))
    (options.out / "report.md").write_text(text)
    print(f"\n{text}\nThe results are in {options.out}.")
    if not options.no_plots:
        # Only this module needs packages from PyPI.
        import plots

        plots.draw(results, options.out)


def main():
    options = parse_options()
    options.out.mkdir(parents=True, exist_ok=True)
    if options.earlier_runs:
        return publish(options.earlier_runs, options)
    signal.signal(signal.SIGTERM, signal.default_int_handler)
    if "DMQ" not in os.environ:
        run("cargo", "xtask", "build")
    run("go", "build", "-C", SCRIPTS / "kafka-load", "-o", LOAD)
    runs, failures = [], []
    with contextlib.ExitStack() as stack:
        stack.callback(publish, report.Results(runs), options)
        file = stack.enter_context(open(options.out / "runs.jsonl", "w"))
        kafka = None if options.no_kafka else stack.enter_context(Kafka())
        for name in options.workloads or WORKLOADS:
            for result in compare(kafka, name, options, failures):
                runs.append(result)
                for output in (file, sys.stdout):
                    print(json.dumps(result), file=output, flush=True)
    sys.exit("\n".join(failures) or None)


main()
