"""The faults. Each begins, yields, and ends. The host `sick` has the controller when they begin."""

import contextlib
import dataclasses
from collections.abc import Callable

from host import cut_power
from network import CLIENTS, KAFKA_PORT, REST_PORT, ip, run, starved


@dataclasses.dataclass
class Fault:
    stage: Callable
    #: Whether all partitions must accept writes while the fault lasts.
    keeps_partitions: bool = True
    #: Whether the metadata must accept changes while the fault lasts.
    keeps_quorum: bool = True
    #: The faults take turns, because each demotion of the same broker lasts twice as long.
    sick: int = 1


def one(cluster, sick):
    return [sick]


def minority(cluster, sick):
    return [sick, *others(cluster, sick)][: len(cluster.hosts) // 2]


def everything(cluster, sick):
    return list(cluster.hosts)


def sources(hosts):
    return f"ip saddr {{ {', '.join(map(ip, hosts))} }}"


@contextlib.contextmanager
def dropping(cluster, rules):
    for host, match in rules.items():
        cluster.drop(host, match)
    yield
    for host in rules:
        cluster.drop(host)


def others(cluster, *hosts):
    return [host for host in cluster.hosts if host not in hosts]


def split(choose):
    """The clients still reach all hosts."""

    def stage(cluster, sick):
        left = choose(cluster, sick)
        right = others(cluster, *left)
        return dropping(cluster, {host: sources(right if host in left else left) for host in cluster.hosts})

    return stage


def all_apart(cluster, sick):
    return dropping(cluster, {host: sources(others(cluster, host)) for host in cluster.hosts})


def broken_link(cluster, sick):
    """Both ends still reach the controller."""
    left, right, *_ = others(cluster, sick)
    return dropping(cluster, {left: sources([right]), right: sources([left])})


def closed_ports(cluster, sick):
    return dropping(cluster, {sick: f"{sources(others(cluster, sick))} tcp dport {{ {KAFKA_PORT}, {REST_PORT} }}"})


def packet_loss(cluster, sick):
    return dropping(cluster, dict.fromkeys([*others(cluster, sick), CLIENTS], f"{sources([sick])} numgen random mod 100 < 10"))


@contextlib.contextmanager
def frozen_disk(cluster, sick):
    run("fsfreeze", "--freeze", cluster.hosts[sick].disk)
    try:
        yield
    finally:
        run("fsfreeze", "--unfreeze", cluster.hosts[sick].disk)


def starved_broker(cluster, sick):
    return starved(cluster.hosts[sick].broker_pid(), period=1)


def power_cut(choose):
    @contextlib.contextmanager
    def stage(cluster, sick):
        hosts = [cluster.hosts[number] for number in choose(cluster, sick)]
        cut_power(hosts)
        yield
        for host in hosts:
            host.boot()

    return stage


@contextlib.contextmanager
def lost_host(cluster, sick):
    cut_power([cluster.hosts[sick]])
    yield
    cluster.replace(sick)


@contextlib.contextmanager
def upgrade(cluster, sick):
    cluster.upgrade()
    yield


FAULTS = {
    "none": Fault(lambda *_: contextlib.nullcontext()),
    "isolated-host": Fault(split(one)),
    "split": Fault(split(minority), keeps_partitions=False),
    "all-apart": Fault(all_apart, keeps_partitions=False, keeps_quorum=False),
    "broken-link": Fault(broken_link, sick=3),
    "closed-ports": Fault(closed_ports, sick=3),
    "packet-loss": Fault(packet_loss),
    "frozen-disk": Fault(frozen_disk, sick=2),
    "starved-broker": Fault(starved_broker, sick=3),
    "power-of-one": Fault(power_cut(one)),
    "power-of-minority": Fault(power_cut(minority), keeps_partitions=False),
    "power-of-all": Fault(power_cut(everything), keeps_partitions=False, keeps_quorum=False),
    # production.md replaces this host.
    "lost-host": Fault(lost_host, sick=2),
    "upgrade": Fault(upgrade),
}
#: With three hosts, a minority is one host.
ONLY_FOR_FIVE = ["split", "power-of-minority"]
#: During these faults, one more topic gives up a guarantee. The checker must report lost records.
#: The values are the name of the topic, its options, and the settings of its writer.
CONTROLS = {
    "isolated-host": ("acks-1", "", {"acks": 1}),
    "power-of-all": ("no-fsync", "-c flush.policy=os", {"enable.idempotence": True}),
}
