"""The faults of host 3. Each one prepares the hosts, yields, begins, yields, and ends."""

import dataclasses
import threading
import time
from collections.abc import Callable

from hosts import HERE, HOSTS
from network import CLIENTS, KAFKA_PORT, REST_PORT, background, ip, run, starved, wait_until

SICK = 3
BROKER_PORTS = f"tcp dport {{ {KAFKA_PORT}, {REST_PORT} }}"


@dataclasses.dataclass
class Fault:
    stage: Callable
    seconds: int = 22
    #: The longest time that a write may take, with few partitions.
    wait_max: float | None = None
    #: Whether writes stay slow. The queue of a producer can then grow, and `wait_max` limits the pauses.
    stays_slow: bool = False
    #: Whether p90 must be within twice its normal value after 10 s.
    recovers_p90: bool = False
    demotions_max: int = 1
    #: Whether the broker must be in sync and lead within 2 minutes after the fault.
    returns: bool = True
    fences_broker: bool = False
    runs_on_kafka: bool = False


def delay_syncs(ms):
    def stage(hosts):
        run("cc", "-std=gnu23", "-shared", "-fPIC", "-O2", "-o", hosts.dir / "slow.so", HERE / "slow_sync.c")
        delay = hosts.dir / "delay"
        hosts.env[SICK] = {"LD_PRELOAD": hosts.dir / "slow.so", "SYNC_DELAY_FILE": delay}
        yield
        delay.write_text(str(ms))
        yield
        delay.unlink()

    return stage


def freeze(has_other_disk):
    def stage(hosts):
        mount = hosts.add_file_system()
        hosts.data[SICK] = hosts.data[SICK] * has_other_disk + [mount / "data"]
        for name in f"broker-{SICK}.log", f"node-{SICK}.log":
            (mount / name).touch()
            (hosts.dir / name).symlink_to(mount / name)
        if has_other_disk:
            # Replicas go to the disk with the most free space.
            hosts.data[SICK][0].mkdir()
            run("mount", "-t", "tmpfs", "-o", "size=16G", "disk", hosts.data[SICK][0])
            hosts.callback(run, "umount", "-l", hosts.data[SICK][0])
        yield
        run("fsfreeze", "-f", mount)
        hosts.callback(run, "fsfreeze", "-u", mount, check=False, stderr=-3)
        yield
        run("fsfreeze", "-u", mount)

    return stage


def starve(period):
    def stage(hosts):
        yield
        with starved(hosts.processes[f"broker-{SICK}"].pid, period):
            yield

    return stage


def drop(rules):
    def stage(hosts):
        yield
        for host, match in rules.items():
            hosts.drop(host, match)
        yield
        for host in rules:
            hosts.drop(host)

    return stage


def slow_names(hosts):
    servers = hosts.use_names()
    yield
    first = servers.pop(0)
    # Spare connections are closed after 20 s.
    time.sleep(22)
    for name in f"broker-{SICK}", f"node-{SICK}":
        if name in hosts.processes:
            hosts.processes[name].kill()
    yield
    servers.append(first)


def second_crash(hosts):
    slow = delay_syncs(200)(hosts)
    yield next(slow)
    next(slow)
    assert wait_until(hosts.demotions, 30), "no demotion"
    hosts.processes["broker-2"].kill()
    yield
    hosts.start_broker(2)
    next(slow, None)


def flapping(hosts):
    slow = delay_syncs(200)(hosts)
    yield next(slow)
    ended = threading.Event()

    def work():
        # The worst case: the fault returns as soon as the broker is restored.
        while not ended.wait(1):
            (hosts.dir / "delay").write_text("0" if hosts.get(f"brokers/{100 + SICK}").get("demotion") else "200")

    background(work)
    yield
    ended.set()


def distant_rack(hosts):
    hosts.distant = SICK
    yield
    yield


def rolling_restart(hosts):
    yield
    for host in HOSTS:
        hosts.processes[f"broker-{host}"].terminate()
        hosts.processes[f"broker-{host}"].wait()
        hosts.start_broker(host)
        assert wait_until(lambda: all(len(it["isr"]) == 3 for it in hosts.get("topics/orders")["partitions"]), 120)
    yield


LOSS = f"ip saddr {ip(SICK)} numgen random mod 100 < 10"
FAULTS = {
    "stalled-syncs": Fault(delay_syncs(10**6), wait_max=3),
    "frozen-disk": Fault(freeze(False), wait_max=3, runs_on_kafka=True),
    "frozen-second-disk": Fault(freeze(True), wait_max=3),
    "syncs-50ms": Fault(delay_syncs(50), recovers_p90=True),
    "syncs-600ms": Fault(delay_syncs(600), recovers_p90=True),
    "syncs-3s": Fault(delay_syncs(3000), recovers_p90=True),
    "cpu-10ms-of-100": Fault(starve(0.1), recovers_p90=True, runs_on_kafka=True),
    "cpu-100ms-of-1000": Fault(starve(1), recovers_p90=True, runs_on_kafka=True),
    "cpu-500ms-of-5000": Fault(starve(5), recovers_p90=True),
    "packet-loss": Fault(drop({1: LOSS, 2: LOSS, CLIENTS: LOSS}), recovers_p90=True, runs_on_kafka=True),
    "unreachable": Fault(drop({SICK: f"ip saddr {{ {ip(1)}, {ip(2)} }} {BROKER_PORTS}"}), wait_max=5, runs_on_kafka=True),
    "one-way-link": Fault(drop({1: f"ip saddr {ip(SICK)} {BROKER_PORTS}"}), wait_max=5, runs_on_kafka=True),
    "broken-link": Fault(drop({1: f"ip saddr {ip(2)}", 2: f"ip saddr {ip(1)}"}), wait_max=5, runs_on_kafka=True),
    "link-to-controller": Fault(drop({2: f"ip saddr {ip(SICK)}", SICK: f"ip saddr {ip(2)}"}), wait_max=5, fences_broker=True),
    "cannot-fetch": Fault(drop({host: f"ip saddr {ip(SICK)} {BROKER_PORTS}" for host in (1, 2)}), wait_max=5),
    "slow-names": Fault(slow_names, seconds=12, wait_max=5, demotions_max=0, returns=False, fences_broker=True, runs_on_kafka=True),
    "second-crash": Fault(second_crash, seconds=12, wait_max=5, stays_slow=True, fences_broker=True),
    "distant-rack": Fault(distant_rack, demotions_max=0),
    "rolling-restart": Fault(rolling_restart, seconds=14, demotions_max=0),
    "flapping": Fault(flapping, seconds=1800, demotions_max=6, returns=False),
}
