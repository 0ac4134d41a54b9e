"""Dumps, maintenance, publications and settings of the server."""

import os
import subprocess
import time
import uuid

from cluster import DMQ, WAITS, Cluster, dmq, last_error, problem_of, try_url
from server import Postgres, url
from support import BROKERS, NODES, judge, seconds_until, sh, situation, until


@situation
def analyst():
    """A transaction stays open on all views during a snapshot, a purge and a restart."""
    pg, cluster = Postgres(), Cluster()
    views = "replicas topic_overview broker_overview metadata_history raft_log_commands kv_leaders".split()
    text = "BEGIN ISOLATION LEVEL REPEATABLE READ" + "".join(f"; SELECT count(*) FROM {it}" for it in views)
    sessions = [pg.session(f"m{n}", text) for n in NODES]
    cluster.fill(5000, 1)
    cluster.fill()
    purged = until(lambda: all(pg.in_each("SELECT purged_idx FROM raft_state")))
    cluster.restart(1)
    judge(
        purged
        and until(lambda: cluster.ready(1))
        and not cluster.exits
        and all(it.poll() is None for it in sessions),
        f"log purged: {purged}; {cluster.exit_codes()}",
    )


@situation
def start_during_dump():
    pg, cluster = Postgres(), Cluster()
    cluster.fill(20)
    dump = subprocess.Popen(pg.client("pg_dump", "m1"), stdout=subprocess.PIPE)  # a slow destination
    time.sleep(2)
    judge(cluster.works() and not cluster.exits, "changes during pg_dump")
    cluster.restart(1)
    judge(
        until(lambda: cluster.ready(1), 15),
        f"restart during pg_dump: {cluster.exit_codes()}; {last_error(1)}",
    )
    dump.communicate()
    judge(until(lambda: cluster.ready(1)), "the node starts after pg_dump")


@situation
def publication():
    """Change data capture, or an upgrade by logical replication, publishes all tables."""
    pg, cluster = Postgres(settings="wal_level=logical\n"), Cluster()
    pg.in_each("CREATE PUBLICATION everything FOR ALL TABLES")
    judge(cluster.works() and cluster.configure_group("g") == 200, "changes before the first snapshot")
    cluster.fill()
    writes = cluster.watch(20)
    judge(not cluster.exits, f"in 20 s after the snapshot: {writes}; {cluster.exit_codes()}; {last_error(1)}")
    judge(until(cluster.has_snapshots) and cluster.works(), "all nodes have a snapshot")


@situation
def maintenance():
    pg, cluster = Postgres(), Cluster()
    with cluster.changes() as keys:
        for command in ["VACUUM FULL", "REINDEX SCHEMA public", "REINDEX SCHEMA CONCURRENTLY public"]:
            pg.in_each(command)
            judge(cluster.works(5) and not cluster.exits, f"{command}: {cluster.exit_codes()}")
        sessions = [pg.session(f"m{n}", "BEGIN; LOCK raft_log") for n in NODES]
        judge(until(lambda: WAITS in dmq("cluster status"), 5), f"LOCK: {problem_of(1)}")
        time.sleep(15)
        for session in sessions:
            session.communicate()
        took = seconds_until(lambda: cluster.put("probe", timeout=1))
    lost = cluster.lost(keys)
    judge(
        took <= 5 and not lost and not cluster.exits,
        f"changes resume after {took:.1f} s; {lost} of {len(keys)} keys lost; {cluster.exit_codes()}",
    )


@situation
def latin1():
    Postgres(encoding="LATIN1")
    result = try_url(url(1))
    judge(result.startswith("exit 3") and "UTF8" in result, result)


@situation
def start_without_fsync():
    Postgres(settings="fsync=off\n")
    result = try_url(url(1))
    judge(result.startswith("exit 3") and "fsync" in result, result)


@situation
def odd_strings():
    pg, cluster = Postgres(), Cluster()
    assert cluster.works()
    statuses = [
        cluster.configure_group(it)
        for it in ["a\0b", "\0" * 1024, os.urandom(512).hex(), "\U0001f600\\u0000"]
    ]
    broker = {
        "brokerId": 200,
        "host": "localhost",
        "port": 8200,
        "rack": "a\0",
        "incarnationId": str(uuid.uuid4()),
    }
    statuses += [cluster.call("POST", "metadata/brokers", broker)[0], cluster.put("nul", "a\0\U0001f600")]
    time.sleep(2)
    judge(
        not cluster.exits and cluster.works(),
        f"NUL, emoji and long names in UTF8: {statuses}; {cluster.exit_codes()}",
    )
    for query in [
        "SELECT * FROM raft_log_commands",
        "SELECT * FROM metadata_history",
        "SELECT after ->> 'type' FROM metadata_history",
    ]:
        result = pg.sql(query, database="m1", check=False)
        judge("ERROR" not in result, query + (": " + result[:100] if "ERROR" in result else ""))


@situation
def privileges():
    pg = Postgres()
    pg.sql("REVOKE EXECUTE ON FUNCTION pg_control_system() FROM PUBLIC", database="m1")
    judge((result := try_url(url(1))) == "ready", f"owner without attributes or pg_control_system: {result}")
    pg.sql("CREATE DATABASE foreign_owned", "GRANT ALL ON DATABASE foreign_owned TO dmq")
    result = try_url(url(1, database="foreign_owned"))
    judge("permission denied for schema" in result, f"no CREATE on public: {result}")


@situation
def schemas():
    pg = Postgres()
    pg.sql(
        *[f"CREATE SCHEMA n{n} AUTHORIZATION dmq" for n in NODES],
        "CREATE TABLE public.topics (id int)",
        database="m1",
    )
    cluster = Cluster(lambda n: url(n, database="m1") + f"?options=-c%20search_path%3Dn{n},public")
    assert cluster.works() and cluster.put("kept")
    cluster.restart(*NODES)
    judge(
        cluster.works() and not cluster.lost(["kept"]) and not cluster.exits,
        f"three schemas in one database: {cluster.exit_codes()}",
    )


@situation
def timeouts():
    pg = Postgres()
    names = "idle_session_timeout statement_timeout lock_timeout idle_in_transaction_session_timeout".split()
    pg.sql(
        *[f"ALTER ROLE dmq SET {it} = '2s'" for it in names],
        "ALTER ROLE dmq SET default_transaction_isolation = serializable",
    )
    cluster, results = Cluster(), []
    for _ in range(4):
        time.sleep(3)
        results.append(cluster.put("k") and cluster.call("GET", "metadata/history")[0] == 200)
    judge(
        all(results) and not cluster.exits,
        f"timeouts of 2 s, serializable: {results}; {cluster.exit_codes()}",
    )


@situation
def dump_and_restore():
    old, new, cluster = Postgres(), Postgres("new", 5433), Cluster(brokers=BROKERS)
    assert (
        cluster.create("orders") == 201 and until(lambda: cluster.produce("orders")) and cluster.put("kept")
    )
    cluster.stop(*NODES)
    for n in NODES:
        sh(*old.client("pg_dump", f"m{n}"), "-Fc", "-f", "dump")
        sh(*new.client("pg_restore", f"m{n}"), "dump")
        cluster.urls[n] = url(n, 5433)
    old.stop()
    cluster.start(*NODES)
    is_back = cluster.works() and until(lambda: cluster.ready(*NODES, *BROKERS))
    judge(
        is_back and not cluster.lost(["kept"]) and cluster.count("orders") == 10,
        f"nodes stopped, dumped, restored: {cluster.status()}",
    )


@situation
def sqlite_to_postgres():
    pg, cluster = Postgres(), Cluster(lambda n: f"sqlite:m{n}/raft.db", BROKERS)
    assert cluster.create("orders") == 201 and until(lambda: cluster.produce("orders"))
    with cluster.changes() as keys:
        for n in NODES:
            cluster.urls[n] = url(n)
            cluster.restart(n)
            time.sleep(3)
            sh(DMQ, "raft", "members", "replace", n)
    lost, rows = cluster.lost(keys), pg.in_each("SELECT count(*) FROM topics WHERE topic_name = 'orders'")
    judge(
        not lost and rows == ["1"] * 3 and cluster.count("orders") == 10,
        f"`raft members replace` for each node: {lost} of {len(keys)} keys lost; {cluster.status()}",
    )
