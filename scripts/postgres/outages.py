"""Postgres stops, hangs or is unreachable. Nodes must say so, and continue without a restart."""

import contextlib
import itertools
import os
import re
import signal
import time

from cluster import DMQ, PORT, WAITS, Cluster, call, dmq, last_error, problem_of
from server import Postgres, url
from support import (
    BROKERS,
    NODES,
    background,
    drop_packets,
    judge,
    seconds_until,
    situation,
    spawn,
    until,
)


def name_outage(begin, end):
    """Measures the time until `cluster status` names a fault of an idle cluster, and the recovery."""
    pg, cluster = Postgres(), Cluster(brokers=[101])
    assert until(cluster.create_any)
    began = time.monotonic()
    begin(pg)
    until(lambda: dmq("cluster status").count(WAITS) >= 3, 10)
    took = time.monotonic() - began
    judge(took <= 5, f"the status names all nodes after {took:.1f} s: {problem_of(1)}")
    text = dmq("cluster status")
    judge(
        "no controller" in text and not re.search("an election|`dmq up`", text), "the status makes no guess"
    )
    judge(not cluster.put("refused"), "no write is acknowledged")
    end(pg)
    took = seconds_until(cluster.create_any)
    judge(took <= 5 and not cluster.exits, f"next topic after {took:.1f} s; {cluster.exit_codes()}")


@situation
def stopped():
    name_outage(Postgres.stop, Postgres.start)


@situation
def hung():
    name_outage(lambda pg: pg.signal_all(signal.SIGSTOP), lambda pg: pg.signal_all(signal.SIGCONT))


@situation
def read_only():
    setting = "default_transaction_read_only"
    name_outage(lambda pg: pg.set(setting, "on"), lambda pg: pg.set(setting, "off"))


@situation
def blackholed():
    name_outage(lambda _: drop_packets("src 127.0.0.8/29", "dst 127.0.0.8/29"), lambda _: drop_packets())


@situation
def fsync_turned_off():
    name_outage(lambda pg: pg.set("fsync", "off"), lambda pg: pg.set("fsync", "on"))


@situation
def short_outages(durations=(1, 7, 30)):
    pg, cluster = Postgres(), Cluster(brokers=BROKERS)
    assert cluster.create("orders") == 201 and until(lambda: cluster.produce("orders"))
    before = cluster.call("GET", "metadata/topics/orders")[1]["partitions"]
    with cluster.changes() as keys:
        for seconds in durations:
            pg.stop()
            time.sleep(seconds)
            pg.start()
            took = seconds_until(cluster.create_any)
            judge(took <= 5, f"outage of {seconds} s: next topic after {took:.1f} s")
            assert until(lambda: cluster.ready(*NODES, *BROKERS))
    lost = cluster.lost(keys)
    judge(not lost and not cluster.exits, f"{lost} of {len(keys)} keys lost; {cluster.exit_codes()}")
    judge(
        cluster.call("GET", "metadata/topics/orders")[1]["partitions"] == before,
        "leaders and ISRs are unchanged",
    )


@situation
def long_outage():
    short_outages([int(os.environ.get("OUTAGE_SECONDS", 600))])


def longest_pause(cluster, seconds):
    """Returns the longest time without an acknowledged write."""
    times = [time.monotonic()]
    while time.monotonic() < times[0] + seconds:
        if cluster.put("probe", timeout=0.25):
            times.append(time.monotonic())
        time.sleep(0.02)
    return max(later - earlier for earlier, later in itertools.pairwise([*times, time.monotonic()]))


@situation
def one_database_hangs():
    Postgres()
    cluster = Cluster()
    for role, load in itertools.product(["leader", "follower"], ["idle", "under load"]):
        assert until(lambda: cluster.ready(*NODES)) and cluster.works()
        time.sleep(2)
        with contextlib.nullcontext([]) if load == "idle" else cluster.changes() as keys:
            node = cluster.leader() if role == "leader" else cluster.leader() % 3 + 1
            drop_packets(f"src 127.0.0.1{node}", f"dst 127.0.0.1{node}")
            pause = longest_pause(cluster, 6)
            judge(WAITS in problem_of(node), f"{role}, {load}: {problem_of(node)}")
            drop_packets()
        judge(
            pause <= 3 and not cluster.lost(keys) and not cluster.exits,
            f"{role}, {load}: changes pause for {pause:.1f} s; {cluster.exit_codes()}",
        )


@situation
def can_stop():
    pg, cluster = Postgres(), Cluster(brokers=[101])
    pg.sql("ALTER DATABASE m3 ALLOW_CONNECTIONS false")
    pg.interrupt_nodes(condition="datname = 'm3'")
    took = seconds_until(lambda: WAITS in dmq("node can-stop 1"), 10)
    text = dmq("node can-stop 1")
    judge(took <= 5 and "must not be stopped" in text and not cluster.ready(3), f"after {took:.1f} s: {text}")
    judge(until(lambda: "can be stopped" in dmq("node can-stop 3"), 5), "the waiting node can be stopped")
    pg.sql("ALTER DATABASE m3 ALLOW_CONNECTIONS true")
    judge(
        until(lambda: "can be stopped" in dmq("node can-stop 1"), 5) and not cluster.exits,
        f"the node returns: {cluster.exit_codes()}",
    )


@situation
def start_without_postgres():
    pg, cluster = Postgres(), Cluster(brokers=[101])
    pg.stop()
    cluster.restart(*NODES)
    for command in ["cluster status", "raft status"]:
        took = seconds_until(lambda: dmq(command).count(WAITS) == 3, 10)
        judge(took <= 5 and "`dmq up`" not in dmq(command), f"`{command}` names all nodes after {took:.1f} s")
    time.sleep(12)
    judge(
        call(1, "GET", "/livez")[0] == 200 and not cluster.ready(1), f"alive, but not ready: {problem_of(1)}"
    )
    pg.start()
    took = seconds_until(cluster.create_any)
    judge(took <= 5 and not cluster.exits, f"next topic after {took:.1f} s; {cluster.exit_codes()}")


@situation
def up_times_out():
    pg = Postgres()
    pg.sql(*[f"CREATE DATABASE dmq_local_metadata_{n} OWNER dmq" for n in NODES])
    pg.set("synchronous_standby_names", "absent")
    reason = dmq(f"up -d --brokers 1 --postgres {url(1)}").partition("not ready after")[2]
    judge(WAITS in reason, f"not ready after {reason[:400]}")


@situation
def two_processes():
    """A second process for node 1 waits while the first one lives."""
    Postgres()
    cluster = Cluster()
    PORT["second"] = 9099
    second = spawn(
        "second", DMQ, "metadata-node", "--id", 1, "--port", 9099, env={**os.environ, "DMQ_DATABASE": url(1)}
    )
    with cluster.changes() as keys:
        is_disturbed = until(lambda: problem_of(1) or call("second", "GET", "raft/status")[0] == 200, 20)
    judge(
        not is_disturbed and not cluster.exits and not cluster.lost(keys),
        f"the first continues: {cluster.exit_codes()}",
    )
    judge(second.poll() is None and WAITS in problem_of("second"), f"the second: {problem_of('second')}")
    cluster.stop(1, how=signal.SIGKILL)
    judge(until(lambda: call("second", "GET", "raft/status")[0] == 200, 10), "the second takes over")


@situation
def long_restart():
    pg, cluster = Postgres(), Cluster(brokers=BROKERS)
    assert cluster.create("orders") == 201 and until(lambda: cluster.produce("orders"))
    with cluster.changes() as keys:
        pg.stop()
        end, results = time.monotonic() + 40, []
        while time.monotonic() < end:
            results.append(cluster.produce("orders"))
            time.sleep(1)
        pg.start()
        began = time.monotonic()
        assert cluster.works()
        took = time.monotonic() - began
    lost = cluster.lost(keys)
    judge(
        not lost and all(results),
        f"{lost} of {len(keys)} keys lost; {sum(results)} of {len(results)} produce "
        f"requests succeeded; changes resume after {took:.1f} s",
    )
    judge(not cluster.exits, f"40 s without Postgres: {cluster.exit_codes()}")


def lock_holders(pg, node):
    return pg.sql(
        f"SELECT count(*) FROM pg_locks JOIN pg_database d ON d.oid = database "
        f"WHERE locktype = 'advisory' AND datname = 'm{node}'"
    )


@situation
def network_outage(during_commit=True, settings=""):
    """The server is unreachable for 30 s. The outage begins while it responds to a commit."""
    pg, cluster = Postgres(settings=settings), Cluster()
    assert cluster.works()
    time.sleep(2)
    drop_packets("src 127.0.0.8/29")
    if not during_commit:
        drop_packets("dst 127.0.0.8/29")
    background(lambda: cluster.put("in-flight"))
    time.sleep(0.5)
    drop_packets("dst 127.0.0.8/29")
    time.sleep(30)
    drop_packets()
    works = until(lambda: cluster.ready(*NODES) and cluster.put("probe"), 35)
    judge(
        works and not cluster.exits,
        f"within 35 s of the outage: all nodes work: {works}; "
        f"locks held: {[lock_holders(pg, n) for n in NODES]}; "
        f"{cluster.exit_codes()}; {last_error(1)}",
    )


@situation
def network_outage_between_commits():
    network_outage(during_commit=False)


@situation
def network_outage_with_user_timeout():
    network_outage(settings="tcp_user_timeout=10000\n")


@situation
def host_dies():
    """A node's host vanishes, and the node starts on another one 20 s later."""
    pg, cluster = Postgres(), Cluster()
    assert cluster.works()
    for node, is_busy in zip([n for n in NODES if n != cluster.leader()], [False, True]):
        time.sleep(2)
        drop_packets(f"src 127.0.0.1{node}")
        if is_busy:
            cluster.put("in-flight")
            time.sleep(0.1)
        drop_packets(f"dst 127.0.0.1{node}")
        cluster.stop(node, how=signal.SIGKILL)
        began = time.monotonic()
        time.sleep(20)
        cluster.urls[node] = url(node + 3, database=f"m{node}")
        cluster.start(node)
        text = "during a commit" if is_busy else "while idle"
        if until(lambda: cluster.ready(node), 10):
            judge(True, text + ": the node starts")
            continue
        while (held := lock_holders(pg, node) != "0") and time.monotonic() - began < int(
            os.environ.get("WAIT", 60)
        ):
            time.sleep(5)
        judge(
            False,
            f"{text}: {cluster.exit_codes()}; lock {'still held' if held else 'released'} after "
            f"{time.monotonic() - began:.0f} s; {last_error(node)}",
        )
