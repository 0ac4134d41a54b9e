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

import report
import summary
from clusters import SCRIPTS, TARGET, Dmq, Kafka, run
from workloads import LOAD, WORKLOADS, grow_journal


def parse_options():
    parser = argparse.ArgumentParser(prog="bench/vs-kafka.sh", description=__doc__)
    parser.add_argument("workloads", nargs="*", metavar="WORKLOAD", help=f"default: {', '.join(WORKLOADS)}")
    parser.add_argument("--runs", type=int, default=3, help="runs of each workload and system (default: 3)")
    parser.add_argument("--seconds", type=int, default=20, help="duration of a measurement (default: 20)")
    parser.add_argument("--warm-up", type=int, default=900, metavar="SECONDS",
                        help="how long to repeat a run while Kafka's JVMs are cold (default: 900)")
    parser.add_argument("--no-kafka", action="store_true", help="measure only DistributedMQ")
    parser.add_argument("--no-plots", action="store_true", help="do not draw the results")
    parser.add_argument("--targets", action="store_true", help="also compare the results with the project's targets")
    parser.add_argument("--from", type=Path, dest="earlier_runs", metavar="FILE",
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
    """Yields runs until one has a warm JVM, or the time for that is over."""
    workload = WORKLOADS[name]
    deadline = time.monotonic() + options.warm_up
    while True:
        values = workload.measure(cluster, options.seconds)
        is_cold = cluster.name == "kafka" and workload.needs_warm_jvm and values["compilerShare"] >= report.WARM_SHARE
        values = {field: round(value, 4) for field, value in values.items()}
        yield {"system": cluster.name, "workload": name, "isCold": is_cold, "values": values}
        cluster.settle()
        if not is_cold or time.monotonic() > deadline:
            return


def compare(kafka, name, options, failures):
    """Yields the runs of a workload. A failure of one system does not prevent the other's runs."""
    workload = WORKLOADS[name]
    with Dmq(workload.environment()) as ours:
        if workload.needs_grown_journal:
            grow_journal(ours)
        for cluster in ([kafka, ours] if kafka and workload.with_kafka else [ours]) * options.runs:
            try:
                yield from measure(cluster, name, options)
            except (subprocess.CalledProcessError, OSError, ValueError) as error:
                failures.append(f"{name} failed with {cluster.name}: {error}")
                print(failures[-1], file=sys.stderr)


def publish(results, options):
    text = report.markdown(results) + (report.targets(results) if options.targets else "")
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
        lines = options.earlier_runs.read_text().splitlines()
        return publish(report.Results([json.loads(line) for line in lines]), options)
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
