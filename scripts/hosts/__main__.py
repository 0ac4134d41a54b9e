"""Sets up each cluster, stages the faults under load, and checks the records."""

import argparse
import itertools
import os
import re
import statistics
import subprocess
import sys
import tempfile
import time
import traceback
from pathlib import Path

from cluster import Cluster
from network import KAFKA_PORT, ip, run, wait_until
from scenarios import CONTROLS, FAULTS, ONLY_FOR_FIVE
from workload import LIBRDKAFKA, STREAMS, Workload, now

#: The shortest duration of a fault, and the deadlines for writes and for a healthy cluster.
FAULT_SECONDS, WRITE_SECONDS, HEALTH_SECONDS = 15, 90, 300
#: Prints the round trips of TCP handshakes in µs, which the kernel reports as `tcpi_rtt`.
CONNECT = """
import socket, struct, sys
for _ in range(21):
    with socket.create_connection(sys.argv[1:]) as connection:
        print(*struct.unpack_from("I", connection.getsockopt(socket.IPPROTO_TCP, socket.TCP_INFO, 72), 68))
"""


def measure_round_trip():
    times = run("nsenter", "--net=/run/netns/h1", sys.executable, "-c", CONNECT, ip(2), KAFKA_PORT)
    return statistics.median(map(float, times.split())) / 1000


def stage_fault(cluster, workload, name):
    """Prints a row of the table. Yields the problems."""
    fault = FAULTS[name]
    print(f"--- {name}", file=cluster.log)
    cluster.shell(f"""dmq topic elect
                      dmq cluster status | grep 'controller {fault.sick}$' || dmq raft members transfer {fault.sick}""", seconds=60)
    if name in CONTROLS:
        topic, options, settings = CONTROLS[name]
        workload.create_topic(topic, options)
        stop_control = workload.start_writer(topic, settings)
        assert wait_until(lambda: workload.is_writing(0, [(topic, LIBRDKAFKA)]), WRITE_SECONDS), f"no writes to {topic}"
    began = now()
    with fault.stage(cluster, fault.sick):
        time.sleep(FAULT_SECONDS / 2)
        if fault.keeps_quorum:
            cluster.shell(f"dmq kv put fault {name} --timeout {WRITE_SECONDS}")
        middle = now()
        time.sleep(FAULT_SECONDS / 2)
        if fault.keeps_partitions and not wait_until(lambda: workload.is_writing(middle), WRITE_SECONDS):
            yield f"{name}: writes do not resume during the fault"
    repaired = now()
    assert wait_until(lambda: workload.is_writing(repaired), WRITE_SECONDS), f"writes do not resume after {name}"
    cluster.shell("sleep 1; dmq cluster status", seconds=HEALTH_SECONDS)
    ended = now()
    count = sum(len(workload.acknowledged(stream, began, ended)) for stream in STREAMS.values())
    outages = [f"{workload.longest_outage(stream, began, ended):.1f}" for stream in STREAMS.values()]
    print("|", " | ".join([name, f"{(repaired - began) / 1e6:.0f}", f"{count:,}", *outages, f"{(ended - repaired) / 1e6:.0f}"]), "|", flush=True)
    if name in CONTROLS:
        stop_control()


def check_control(workload, topic):
    workload.read_final_log(topic)
    lost = sum(map(int, re.findall(r"(\d+) lost", workload.check(topic))))
    print(f"Control {topic}: the checker reports {lost} lost records.")
    return [] if lost else [f"the control {topic} has lost nothing, so this run proves nothing"]


def run_cluster(cluster, options, out):
    """Yields the problems."""
    (count,), (delay,) = options.hosts, options.delays
    cluster.set_up(options.package, count, delay)
    workload = Workload(cluster, out)
    assert wait_until(lambda: workload.is_writing(0), 300), "the clients do not start"
    print(f"\n{count} hosts, round trip of {delay} ms (measured: {measure_round_trip():.1f} ms)\n")
    print(f"| fault | lasted | acknowledged | {' | '.join(STREAMS)} | healthy after |\n{'|---' * 7}|", flush=True)
    faults = options.faults or [name for name in FAULTS if count == 5 or name not in ONLY_FOR_FIVE]
    for name in faults:
        yield from stage_fault(cluster, workload, name)
    violations = workload.finish()
    total = lambda event: sum(workload.count(topic, event) for topic in ("payments", "ledger"))
    print(f"\nHistory: {total('acknowledged'):,} acknowledged, {total('refused'):,} aborted, {total('unknown'):,} unknown;",
          "VIOLATIONS." if violations else "no violation.")
    yield from violations
    for name in faults:
        if name in CONTROLS:
            yield from check_control(workload, CONTROLS[name][0])
    # During a shutdown, the last brokers can still write to the audit log.
    yield from compare_replicas(cluster)
    cluster.stop()


def compare_replicas(cluster):
    """Yields the partitions whose replicas do not become identical."""
    deadline = time.monotonic() + 60
    while True:
        replicas = cluster.read_replicas()
        different = {name: logs for name, logs in replicas.items() if len(logs) != 3 or len(set(logs)) != 1}
        if not different or time.monotonic() > deadline:
            break
        time.sleep(1)
    assert all(replicas["payments-0"]), "the log files were not found"
    megabytes = sum(len(logs[0]) for logs in replicas.values()) / 1e6
    print(f"Replicas: identical in {len(replicas) - len(different)} of {len(replicas)} partitions, which have {megabytes:.1f} MB.")
    yield from (f"the replicas of {name} differ; their sizes are {list(map(len, logs))}" for name, logs in different.items())


def save_journals(cluster, out):
    """Yields the crashes, which systemd hides by restarting the process."""
    for host in [*cluster.retired, *cluster.hosts.values()]:
        journal = host.read_journal()
        with open(out / f"{host.name}.log", "a") as file:
            file.write(journal)
        yield from (f"{host.name}: {line}" for line in re.findall(r".*(?:panicked at|dmq-\S+: Main process exited).*", journal))


def run_child(options):
    out = options.out.resolve() / f"{options.hosts[0]}-hosts-{options.delays[0]}-ms"
    run("rm", "-rf", out)
    out.mkdir(parents=True)
    problems = []
    with Cluster((out / "commands.log").open("w")) as cluster:
        try:
            for problem in run_cluster(cluster, options, out):
                problems.append(problem)
        except Exception:
            problems.append(traceback.format_exc())
        problems += save_journals(cluster, out)
    print("".join(f"FAILED: {problem}\n" for problem in problems), end="", flush=True)
    # The clients would wait for the cluster that is gone.
    os._exit(bool(problems))


def main():
    numbers = lambda text: [int(it) for it in text.split(",")]
    parser = argparse.ArgumentParser(prog="scripts/hosts/run.sh", epilog="faults: " + ", ".join(FAULTS))
    parser.add_argument("faults", nargs="*", metavar="FAULT", choices=FAULTS, help="default: all")
    parser.add_argument("--hosts", type=numbers, default="3,5", help="default: %(default)s")
    parser.add_argument("--delays", type=numbers, default="1,30", help="round trips between hosts, in ms; default: %(default)s")
    parser.add_argument("--package", type=Path, help="the Debian package; default: build it")
    parser.add_argument("--binary", type=Path, help="package this program instead of compiling one")
    parser.add_argument("--out", type=Path, default=Path("target/hosts"), help="for logs and histories; default: %(default)s")
    parser.add_argument("--child", action="store_true", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if not set(options.hosts) <= {3, 5}:
        parser.error("--hosts must be 3, 5 or both")
    if options.child:
        run_child(options)
    with tempfile.TemporaryDirectory() as packages:
        if not options.package:
            subprocess.run(["deploy/package/build.sh", *(["--for-test", "--binary", options.binary] if options.binary else []), packages], check=True)
            (options.package,) = Path(packages).glob("*.deb")
        print("The hosts are namespaces that share one kernel, its clock and its processors. Their disks are in memory.")
        print("Times are seconds. Each client has its longest outage of a partition, with request timeouts of 5 s.", flush=True)
        children = [subprocess.run(["unshare", "-m", "-n", sys.executable, "-B", sys.argv[0], "--child", *options.faults, f"--hosts={count}",
                                    f"--delays={delay}", "--package", options.package, "--out", options.out])
                    for count, delay in itertools.product(options.hosts, options.delays)]
    sys.exit(f"failed; the logs are in {options.out}" if any(child.returncode for child in children) else 0)


main()
