#!/usr/bin/env python3
"""Compares the throughput of two builds of `dmq` in alternating runs. Needs wrk.

The workloads of jobs and share groups also need `dmq-lab` next to the first binary.

Two clusters of one build can differ by several percent for as long as they run. The script
therefore starts several pairs of clusters, and computes the error from the differences between them.
With TMPDIR on a tmpfs, CPU time limits all workloads, so no cost hides behind the disk.
"""

import argparse
import contextlib
import json
import math
import os
import pathlib
import re
import statistics
import subprocess
import sys
import tempfile
import urllib.request

CLUSTER_SCRIPT = pathlib.Path(__file__).resolve().parent / "our-cluster.sh"
BACKLOG = "--topic backlog --replication-factor 1 -n 300000"
SHORT_RETENTION = "--config retention.bytes=1048576 --config segment.bytes=16777216 --config file.delete.delay.ms=0"

WORKLOADS = {
    "large-batches": lambda cluster: cluster.bench("produce --topic writes --append -n 100000"),
    "small-batches": lambda cluster: cluster.bench(
        "produce --topic writes --append -n 60000 --size 100 --batch-bytes 1000 --linger 0 --producers 4"
    ),
    "consume": lambda cluster: cluster.bench(f"consume {BACKLOG}"),
    "rest": lambda cluster: cluster.wrk(
        "POST", cluster.url("storage") + "/api/v1/topics/writes/records", {"records": [{"value": "hello"}]}
    ),
    "keys": lambda cluster: cluster.wrk("PUT", cluster.controller() + "/api/v1/kv/keys/bench", {"value": "hello"}),
    "job-batches": lambda cluster: cluster.figure("jobs --parts batches")["perSecond"],
    "single-jobs": lambda cluster: 1000 / cluster.figure("jobs --parts single")["p50Ms"],
    "share-groups": lambda cluster: cluster.figure("share-groups --consumers 4 --records 200000")["perSecond"],
}


def run(*command, **variables):
    done = subprocess.run(command, capture_output=True, text=True, env=os.environ | variables)
    if done.returncode != 0:
        sys.exit(f"FAILED: {' '.join(map(str, command))}\n{done.stdout}{done.stderr}")
    return done.stdout.strip()


class Cluster:
    """Three metadata nodes and three brokers, which run until `stack` is closed."""

    def __init__(self, stack, server, client):
        self.client, self.dir = client, pathlib.Path(stack.enter_context(tempfile.TemporaryDirectory()))
        stack.callback(run, CLUSTER_SCRIPT, "stop", self.dir)
        self.servers = run(CLUSTER_SCRIPT, "start", self.dir, DMQ=server, DMQ_SET="log.retention.check.interval.ms=1000")
        self.bench(f"produce --topic writes --replication-factor 3 -n 1000 {SHORT_RETENTION}")
        self.bench(f"produce {BACKLOG}")

    def url(self, kind):
        return json.loads((self.dir / "services.json").read_text())["services"][f"{kind}-services"][0]["url"]

    def controller(self):
        with urllib.request.urlopen(self.url("metadata") + "/api/v1/metadata/controller") as response:
            return json.load(response)["controllerUrl"]

    def bench(self, arguments):
        report = run(self.client, "bench", *arguments.split(), "--bootstrap", self.servers, "-o", "json")
        return json.loads(report)["recordsPerSecond"]

    def figure(self, arguments):
        """Returns the first result of a benchmark that needs the whole cluster."""
        services = self.dir / "services.json"
        lab = pathlib.Path(self.client).with_name("dmq-lab")
        report = run(lab, "bench", *arguments.split(), "--seconds=1", "--services", services, "-o", "json")
        return json.loads(report)["figures"][0]

    def wrk(self, method, url, body):
        script = self.dir / "request.lua"
        script.write_text(
            f"wrk.method = '{method}'\nwrk.headers['Content-Type'] = 'application/json'\nwrk.body = '{json.dumps(body)}'"
        )
        report = run("wrk", "-t1", "-c32", "-d1s", "-s", script, url)
        if "Non-2xx" in report or "Socket errors" in report:
            sys.exit(f"FAILED: {report}")
        return float(re.search(r"Requests/sec: +([\d.]+)", report)[1])


def measure(workload, clusters, runs):
    """Returns the mean rate of each cluster, without its first run."""
    rates = {cluster: [] for cluster in clusters}
    for number in range(runs + 1):
        for cluster in clusters[:: -1 if number % 2 else 1]:
            rates[cluster].append(workload(cluster))
    return [statistics.geometric_mean(rates[cluster][1:]) for cluster in clusters]


def main():
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("old", type=os.path.abspath, help="path of the first binary, which is also the client of both")
    parser.add_argument("new", type=os.path.abspath, help="path of the second one")
    parser.add_argument("--pairs", type=int, default=6, help="pairs of clusters (default: %(default)s)")
    parser.add_argument("--runs", type=int, default=4, help="runs in each cluster (default: %(default)s)")
    parser.add_argument("--workloads", nargs="+", choices=WORKLOADS, default=list(WORKLOADS))
    parser.add_argument("--at-least", type=float, default=0, metavar="RATIO", help="fail if a ratio is lower")
    options = parser.parse_args()
    if options.pairs < 2 or options.runs < 1:
        parser.error("a comparison needs at least two pairs and one run")

    results = {name: [] for name in options.workloads}
    for number in range(options.pairs):
        print(f"pair {number + 1} of {options.pairs}", file=sys.stderr)
        step = -1 if number % 2 else 1
        with contextlib.ExitStack() as stack:
            clusters = [Cluster(stack, server, options.old) for server in [options.old, options.new][::step]]
            for name, pairs in results.items():
                pairs.append(measure(WORKLOADS[name], clusters, options.runs)[::step])

    print(f"{'records/s':<14}{'old':>12}{'new':>12}  ratio, with two standard errors")
    too_slow = []
    for name, pairs in results.items():
        old, new = map(statistics.geometric_mean, zip(*pairs))
        error = 2 * statistics.stdev(math.log(second / first) for first, second in pairs) / math.sqrt(len(pairs))
        print(f"{name:<14}{old:>12,.0f}{new:>12,.0f}  {new / old:.2f} ± {error * new / old:.2f}")
        if new / old < options.at_least:
            too_slow.append(name)
    if too_slow:
        sys.exit(f"FAILED: the ratio is below {options.at_least} for {', '.join(too_slow)}")


main()
