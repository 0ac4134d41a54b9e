"""Runs each fault in a new cluster, compares the results with the targets, and draws them."""

import argparse
import json
import os
import shutil
import sys
import time
from concurrent.futures import ThreadPoolExecutor
from pathlib import Path

from confluent_kafka.admin import AdminClient, NewTopic

from clients import SMALL_TOPICS, TOPIC, Clients
from faults import FAULTS, SICK
from hosts import HOSTS, Dmq, Kafka
from network import background, run, wait_until

SYSTEMS = {"dmq": Dmq, "kafka": Kafka}
NORMAL_SECONDS = 8
#: Kafka removes a follower after 30 s, and its JVM needs longer to warm up.
KAFKA_FAULT_SECONDS, KAFKA_WARM_UP_SECONDS = 60, 30


def measure(system, name, partitions, logs):
    """Stages one fault. Times are seconds after its start."""
    fault, is_ours = FAULTS[name], system == "dmq"
    with SYSTEMS[system]() as hosts:
        stage = fault.stage(hosts)
        next(stage)
        hosts.start()
        admin = AdminClient({"bootstrap.servers": hosts.bootstrap, "log_level": 0})
        assert wait_until(lambda: len(admin.list_topics(timeout=60).brokers) == len(HOSTS), 60), "brokers are missing"
        for created in admin.create_topics([NewTopic(TOPIC, partitions, 3), *(NewTopic(it, 3, 3) for it in SMALL_TOPICS)]).values():
            created.result()
        clients = Clients(hosts, partitions, has_rest=is_ours)
        is_working = lambda writes: len(writes) > 20 and all(it[3] and it[1] < 1 for it in writes[-20:-10])
        assert wait_until(lambda: all(map(is_working, clients.all_writes().values())), 300), "clients do not start"
        if hosts.data[SICK][1:]:
            # A producer of its own, because the responses of a connection are in order.
            healthy = [int(it.name.split("-")[1]) for it in hosts.data[SICK][0].glob(f"{TOPIC}-*")]
            background(clients.produce, "other disk", healthy)
        hosts.move_controller(SICK)
        time.sleep(NORMAL_SECONDS + (4 if is_ours else KAFKA_WARM_UP_SECONDS))
        began = time.time()
        next(stage)
        time.sleep(fault.seconds * slack(partitions) if is_ours else KAFKA_FAULT_SECONDS)
        ended = time.time()
        next(stage, None)

        def is_back():
            found = admin.list_topics(TOPIC, timeout=30).topics[TOPIC].partitions.values()
            return all(len(it.isrs) == 3 and it.leader == it.replicas[0] for it in found)

        time.sleep(4)
        writes = clients.all_writes()
        clients.ended.set()
        hosts.processes["java"].kill()
        has_returned = is_ours and fault.returns and wait_until(is_back, 240)
        result = {
            "system": system, "fault": name, "partitions": partitions, "seconds": ended - began,
            "returnSeconds": time.time() - ended if has_returned else None,
            "demotions": [(at - began, broker, evidence) for at, broker, evidence in hosts.demotions()],
            "lost": clients.count_lost() if is_ours else None,
            # A write without a result has waited until the end.
            "writes": {client: [(at - began, took or ended + 4 - at, partition, is_done) for at, took, partition, is_done in found
                                if began - NORMAL_SECONDS <= at < ended] for client, found in writes.items()},
        }
        for log in hosts.dir.glob("*.log"):
            shutil.copy(log, f"{logs}-{log.name}")
    return result


def slack(partitions):
    return 2 if partitions > 1000 else 1


def percentile(writes, start, end, percent):
    times = sorted(took for at, took, *_ in writes if start <= at < end)
    return times[(len(times) - 1) * percent // 100] if times else float("inf")


def summarize(result):
    """Returns a row of the table, and the missed targets."""
    fault, factor, end = FAULTS[result["fault"]], slack(result["partitions"]), result["seconds"]
    cells, misses = [], []
    for client in "librdkafka", "Java", "groups", "transactions", "Java transactions", "REST", "jobs":
        writes = result["writes"].get(client, [])
        longest = percentile(writes, -NORMAL_SECONDS, end, 100)
        normal, late = percentile(writes, -NORMAL_SECONDS, -1, 90), percentile(writes, 10 * factor, end, 90)
        cells.append(f"{longest:.1f} s; {normal * 1000:.0f} → {late * 1000:.0f} ms" if writes else "")
        if fault.stays_slow and client in ("librdkafka", "Java"):
            acknowledged = sorted([end] + [at + took for at, took, _, is_done in writes if is_done])
            longest = max(later - earlier for earlier, later in zip([0] + acknowledged, acknowledged))
        # librdkafka 2.16 can wait without end for a group coordinator that has left the metadata.
        if fault.fences_broker and client == "transactions":
            continue
        if fault.wait_max and longest > fault.wait_max * factor:
            misses.append(f"{client} waited {longest:.1f} s")
        if fault.recovers_p90 and late > 2 * normal:
            misses.append(f"p90 of {client} is {late / normal:.1f} times its normal value")
        if client in ("librdkafka", "Java") and not all(it[3] for it in writes):
            misses.append(f"writes of {client} failed")
    if healthy := result["writes"].get("other disk"):
        normal, during = percentile(healthy, -NORMAL_SECONDS, -1, 99), percentile(healthy, 0, end, 99)
        cells[0] += f"; other disk: p99 {normal * 1000:.0f} → {during * 1000:.0f} ms"
        misses += [f"p99 on the other disk is {during / normal:.1f} times its normal value"] * (during > 2 * normal)
    back = result["returnSeconds"]
    misses += ["the broker did not return in time"] * (fault.returns and (back is None or back > 120 * factor))
    misses += [f"{len(result['demotions'])} demotions"] * (len(result["demotions"]) > fault.demotions_max)
    misses += [f"{result['lost']} records are lost"] * bool(result["lost"])
    demoted = ", ".join(f"{at:.1f} s" for at, *_ in result["demotions"])
    row = [result["fault"], result["system"], result["partitions"], *cells, demoted, f"{back:.0f} s" if back else ""]
    return "| " + " | ".join(map(str, row)) + " |", misses if result["system"] == "dmq" else []


def draw(results, file):
    import matplotlib
    from matplotlib.figure import Figure

    matplotlib.rcParams.update({"svg.fonttype": "none", "svg.hashsalt": "the same ids in each run"})
    names = [name for name in FAULTS if any(it["fault"] == name for it in results)]
    rows = -(-len(names) // 4)
    figure = Figure(figsize=(13, 0.4 + 2.2 * rows), layout="constrained")
    panels = dict(zip(names, (figure.add_subplot(rows, 4, number + 1) for number in range(len(names)))))
    lines = {}
    for result in results:
        axes, is_ours = panels[result["fault"]], result["system"] == "dmq"
        for client, style in ("librdkafka", "-"), ("Java", ":"):
            slowest = {}
            for at, took, *_ in result["writes"][client]:
                slowest[at // 1] = max(slowest.get(at // 1, 0), took * 1000)
            label = f"{'DistributedMQ' if is_ours else 'Kafka'}, {client}"
            (lines[label],) = axes.plot(*zip(*sorted(slowest.items())), style, color="#1f6fb2" if is_ours else "#8c8c8c", linewidth=1.2)
        for at, *_ in result["demotions"]:
            lines["demotion"] = axes.axvline(at, color="#c0392b", linewidth=0.8)
        axes.set(title=result["fault"], yscale="log", ylim=(2, 100_000))
        axes.minorticks_off()
    figure.supylabel("slowest write of each second, ms", fontsize=10)
    figure.legend(lines.values(), lines, loc="outside lower center", ncols=5, frameon=False, title="seconds after the start of the fault")
    figure.savefig(file, metadata={"Date": None, "Creator": None})


def main():
    parser = argparse.ArgumentParser(prog="gray-failures.sh", epilog="faults: " + ", ".join(FAULTS))
    parser.add_argument("faults", nargs="*", metavar="FAULT", help="default: all except flapping, which takes 30 minutes")
    parser.add_argument("--systems", default="dmq,kafka")
    parser.add_argument("--partitions", type=int, default=6)
    parser.add_argument("--jobs", type=int, default=1, help="clusters at a time")
    parser.add_argument("--out", type=Path, default=Path("target/gray-failures"), help="the directory for results and logs")
    parser.add_argument("--report", action="store_true", help="only report the results in that directory")
    parser.add_argument("--child", help=argparse.SUPPRESS)
    options = parser.parse_args()
    if unknown := set(options.faults) - set(FAULTS):
        parser.error(f"unknown faults: {', '.join(unknown)}")
    stem = lambda system, fault: options.out.resolve() / f"{fault}-{system}-{options.partitions}"
    if options.child:
        (fault,) = options.faults
        result = measure(options.child, fault, options.partitions, stem(options.child, fault))
        stem(options.child, fault).with_suffix(".json").write_text(json.dumps(result))
        # The clients would wait for the cluster that is gone.
        os._exit(0)
    options.out.mkdir(parents=True, exist_ok=True)
    faults = options.faults or [name for name in FAULTS if name != "flapping"]
    runs = [(system, fault) for fault in faults for system in options.systems.split(",") if system == "dmq" or FAULTS[fault].runs_on_kafka]

    def result_of(pair):
        file = stem(*pair).with_suffix(".json")
        if not options.report:
            file.unlink(missing_ok=True)
            run("unshare", "-m", "-n", sys.executable, "-B", sys.argv[0], "--child", *pair,
                "--partitions", options.partitions, "--out", options.out, check=False)
        return json.loads(file.read_text()) if file.exists() else None

    print("Each client: the longest write; p90 before the fault → after 10 s (20 s with many partitions).\n")
    print("| fault | system | partitions | librdkafka | Java | groups | transactions | Java transactions | REST | jobs | demoted after | back after |\n" + "|---" * 12 + "|")
    results, misses = [], []
    with ThreadPoolExecutor(options.jobs) as pool:
        for (system, fault), result in zip(runs, pool.map(result_of, runs)):
            row, missed = summarize(result) if result else (f"| {fault} | {system} |", ["no result"])
            print(row, flush=True)
            results += [result] * bool(result)
            misses += [f"{fault}, {system}: {text}" for text in missed]
    if results:
        draw(results, options.out / f"gray-failures-{options.partitions}.svg")
    sys.exit("\n".join(["missed targets:", *misses]) if misses else 0)


main()
