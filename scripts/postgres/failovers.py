"""Failovers and restores. They lose nothing, or the cluster refuses to continue."""

import glob
import os
import signal
import time
import uuid

from cluster import DMQ, Cluster, dmq, last_error, problem_of, write_services
from server import Postgres, url, url_with_standby
from support import BROKERS, NODES, judge, read, seconds_until, sh, situation, until

LOST = "has lost commits"


def brokers_refused():
    return sum("older copies" in read(f"{b}.log") for b in BROKERS)


@situation
def sync_failover():
    pg = Postgres()
    standby, cluster = pg.standby(True), Cluster(brokers=BROKERS)
    with cluster.changes() as keys:
        assert cluster.create("orders") == 201
        pg.fail_over_to(standby)
        assert cluster.works()
    lost = cluster.lost(keys)
    judge(
        not lost and not cluster.exits and cluster.has("orders") and until(lambda: cluster.produce("orders")),
        f"{lost} of {len(keys)} keys lost, {cluster.exit_codes()}",
    )


@situation
def sync_standby_cut_off():
    """The primary loses its synchronous standby, which is promoted a little later."""
    pg = Postgres()
    standby, cluster = pg.standby(True), Cluster(brokers=BROKERS)
    assert cluster.create("early") == 201 and until(lambda: cluster.produce("early"))
    time.sleep(3)
    pg.cut_off_standby()
    began, key = time.monotonic(), {"Idempotency-Key": str(uuid.uuid4())}
    first = cluster.create("late", headers=key)
    visible = until(lambda: cluster.has("late"), 20) and round(time.monotonic() - began)
    written = until(lambda: cluster.produce("late"), 8)
    retry = cluster.create("late", headers=key)
    cancelled = read("pg.log").count("canceling the wait for synchronous replication")
    pg.fail_over_to(standby)
    time.sleep(5)
    assert cluster.works(30), cluster.exit_codes()
    time.sleep(6)
    is_kept = cluster.has("late") or not (visible or written or 201 in (first, retry))
    judge(
        is_kept and not brokers_refused() and not cluster.exits,
        f"create: {first}, retry: {retry}, in linearizable reads after {visible} s, "
        f"records acknowledged: {written}, "
        f"{cancelled} waits for the standby ended by the nodes. "
        f"After the failover: topic exists: {cluster.has('late')}, "
        f"{brokers_refused()} brokers refused, {cluster.exit_codes()}; {cluster.status()}",
    )


@situation
def sync_wait_cancelled():
    """Postgres reports success for a commit whose wait for the standby is cancelled."""
    pg = Postgres()
    standby, cluster = pg.standby(True), Cluster()
    with cluster.changes() as keys:
        pg.cut_off_standby()
        until(lambda: pg.interrupt_nodes("cancel", "wait_event = 'SyncRep'"), 6)
        pg.fail_over_to(standby)
        assert cluster.works(), problem_of(1)
    lost = cluster.lost(keys)
    judge(not lost and not cluster.exits, f"{lost} of {len(keys)} keys lost, {cluster.exit_codes()}")


@situation
def multi_host_failover():
    pg = Postgres()
    standby, cluster = pg.standby(True), Cluster(url_with_standby, [101])
    with cluster.changes() as keys:
        pg.stop(signal.SIGQUIT)
        time.sleep(3)
        standby.sql("SELECT pg_promote()")
        took = seconds_until(cluster.create_any)
    lost = cluster.lost(keys)
    judge(
        took <= 5 and not lost and not cluster.exits,
        f"next topic after {took:.1f} s; {lost} of {len(keys)} keys lost; {cluster.exit_codes()}",
    )
    judge(cluster.call("GET", "metadata/history")[0] == 200, "the history is read from the new primary")


@situation
def sync_commit_turned_off():
    """Someone tunes a shared server with a reload. Later, it crashes."""
    pg, cluster = Postgres(), Cluster()
    assert cluster.works()
    pg.set("synchronous_commit", "off")
    keys = [f"k{i}" for i in range(100) if cluster.put(f"k{i}")]
    pg.stop(signal.SIGQUIT)
    pg.start()
    cluster.works(6)
    codes = cluster.exit_codes()
    pg.set("synchronous_commit", "on")
    cluster.restart(*NODES)
    assert cluster.works()
    lost = cluster.lost(keys)
    judge(not lost, f"{lost} of {len(keys)} acknowledged keys lost; {codes}")


def lose_commits(stops_nodes):
    """Fails over to a standby that lacks a topic and a longer retention."""
    pg = Postgres()
    standby, cluster = pg.standby(False), Cluster(brokers=BROKERS)
    assert cluster.create("early", {"retention.ms": "3600000"}) == 201
    pg.cut_off_standby()
    assert cluster.call("PATCH", "metadata/topics/early", {"configs": {"retention.ms": "-1"}})[0] == 200
    assert cluster.create("late") == 201 and until(lambda: cluster.produce("late"))
    assert until(lambda: cluster.produce("early", timestamp=int(time.time() - 7200) * 1000))
    if stops_nodes:
        cluster.stop(*NODES)
    pg.fail_over_to(standby)
    if stops_nodes:
        cluster.start(*NODES)
        assert until(lambda: cluster.ready(*NODES))
    time.sleep(8)
    return standby, cluster


def recover(pg, cluster):
    counts = [cluster.count("early"), cluster.count("late")]
    judge(counts == [10, 10], f"before the recovery: records {counts}")
    cluster.stop(*NODES)
    pg.sql("CREATE DATABASE m4 OWNER dmq")
    write_services("services.json", [4, 5, 6], BROKERS)
    cluster.urls[4] = url(4)
    sh(DMQ, "metadata", "recover", "--id", 4, env={**os.environ, "DMQ_DATABASE": url(4)})
    cluster.start(4)
    is_back = until(
        lambda: (
            cluster.ready(4, *BROKERS)
            and cluster.has("late")
            and cluster.count("early") == cluster.count("late") == 10
        )
    )
    judge(is_back, f"after `metadata recover`: records {[cluster.count('early'), cluster.count('late')]}")


@situation
def async_failover():
    """Running nodes notice the loss themselves."""
    pg, cluster = lose_commits(stops_nodes=False)
    judge(
        all(LOST in problem_of(n) for n in NODES) and not cluster.put("k") and not cluster.exits,
        f"{cluster.exit_codes()}; {problem_of(1)}",
    )
    judge("dmq metadata recover" in dmq("cluster status"), "the status names the remedy")
    cluster.restart(*NODES)
    is_refused = until(lambda: cluster.exits == {n: [3] for n in NODES}, 10)
    judge(is_refused and LOST in last_error(1), f"after a restart: {cluster.exit_codes()}; {last_error(1)}")
    recover(pg, cluster)


@situation
def async_failover_of_stopped_nodes():
    """Only the brokers can notice the loss."""
    pg, cluster = lose_commits(stops_nodes=True)
    judge(brokers_refused() == 3, f"{brokers_refused()} brokers refuse the controller")
    judge("dmq metadata recover" in dmq("cluster status"), "the status names the remedy")
    recover(pg, cluster)


@situation
def async_failover_unattended():
    """The older quorum keeps running, takes a snapshot, and restarts."""
    pg, cluster = lose_commits(stops_nodes=True)
    before = [cluster.count("early"), cluster.count("late")]
    cluster.fill()
    assert cluster.configure_group("g") == 200
    cluster.fill()
    assert until(cluster.has_snapshots)
    time.sleep(2)
    cluster.restart(*NODES)
    assert cluster.works()
    until(lambda: cluster.count("early") == 0, 30)
    after = [cluster.count("early"), cluster.count("late")]
    time.sleep(3)
    segments = {
        it: [os.path.basename(path) for path in glob.glob(f"data/*/{it}-0/*.log")] for it in ["early", "late"]
    }
    judge(
        after == before == [10, 10],
        f"records {before} -> {after}; segments of all brokers: {segments}; {cluster.status()}",
    )


@situation
def async_failover_keys():
    """Only a lock of the key-value store is lost."""
    pg = Postgres()
    standby, cluster = pg.standby(False), Cluster(brokers=BROKERS)
    time.sleep(3)
    pg.cut_off_standby()
    keys = [f"k{i}" for i in range(30) if cluster.put(f"k{i}")]
    take = lambda: cluster.call("PUT", "kv/keys/lock", {"value": 1, "ifRevision": 0})[1].get("revision")
    first = take()
    pg.fail_over_to(standby)
    assert keys and first
    second = until(take, 15)
    judge(
        not second and all(LOST in problem_of(n) for n in NODES),
        f"fencing token {first}, then {second}; {problem_of(1)}",
    )


@situation
def one_database_restored():
    """The leader's database is replaced with an older dump while the node runs."""
    pg, cluster = Postgres(), Cluster(brokers=[101])
    node = cluster.leader()
    sh(*pg.client("pg_dump", f"m{node}"), "-Fc", "-f", "dump")
    pg.sql("CREATE DATABASE older OWNER dmq", "CREATE DATABASE empty OWNER dmq")
    sh(*pg.client("pg_restore", "older"), "dump")
    with cluster.changes() as keys:
        pg.sql(f"DROP DATABASE m{node} WITH (FORCE)", f"ALTER DATABASE older RENAME TO m{node}")
        is_noticed = until(lambda: LOST in problem_of(node), 10)
        judge(
            is_noticed and cluster.works() and not cluster.exits,
            f"the others continue; {cluster.exit_codes()}; {problem_of(node)}",
        )
        text = dmq("cluster status")
        judge(
            f"members replace {node}" in text and "metadata recover" not in text,
            "the status names the remedy",
        )
        cluster.restart(node)
        judge(until(lambda: cluster.exits == {node: [3]}, 10), f"after a restart: {cluster.exit_codes()}")
        cluster.urls[node] = url(node, database="empty")
        cluster.restart(node)
        time.sleep(3)
        sh(DMQ, "raft", "members", "replace", node)
    lost = cluster.lost(keys)
    judge(
        not lost and until(lambda: cluster.status() == "status: healthy"),
        f"after the replacement: {lost} of {len(keys)} keys lost",
    )
