"""The size of the databases during many changes of a small state."""

import contextlib
import glob
import itertools
import os
import socket
import time

from cluster import PORT, Cluster
from server import Postgres
from support import (
    judge,
    situation,
)

CLIENTS = 128
SAMPLES = 40


def change_settings(cluster, count, values):
    """Changes `retention.ms` at least `count` times. Plain sockets leave the CPU to the servers."""
    while count > 0:
        assert cluster.works()
        address = ("127.0.0.1", PORT[cluster.leader()])
        with contextlib.ExitStack() as stack:
            sockets = [stack.enter_context(socket.create_connection(address, 60)) for _ in range(CLIENTS)]
            readers = [stack.enter_context(it.makefile("rb")) for it in sockets]
            accepted = CLIENTS
            while count > 0 and accepted:
                for number, connection in enumerate(sockets):
                    body = f'{{"configs":{{"retention.ms":"{next(values)}"}}}}'
                    connection.sendall(
                        f"PATCH /api/v1/metadata/topics/t{number} HTTP/1.1\r\nHost: localhost\r\n"
                        f"Content-Type: application/json\r\n"
                        f"Content-Length: {len(body)}\r\n\r\n{body}".encode()
                    )
                accepted = sum(read_status(it) == 200 for it in readers)
                count -= accepted


def read_status(reader):
    status, length = int(reader.readline().split()[1]), 0
    while line := reader.readline().strip():
        if line.lower().startswith(b"content-length:"):
            length = int(line.split(b":")[1])
    body = reader.read(length)
    assert status in (200, 429, 503, 504), body
    return status


def measure_growth(cluster, size):
    """Compares the peaks of both halves of the run. Steady growth would double the size."""
    changes, values, sizes = int(os.environ.get("CHANGES", 1_000_000)), itertools.count(10**9), []
    assert all(cluster.create(f"t{number}") == 201 for number in range(CLIENTS))
    began = time.monotonic()
    for _ in range(SAMPLES):
        change_settings(cluster, changes // SAMPLES, values)
        sizes.append(size() / 2**20)
    judge(
        max(sizes) <= 1.25 * max(sizes[: SAMPLES // 2]) and not cluster.exits,
        f"{changes} changes in {time.monotonic() - began:.0f} s; {cluster.exit_codes()}; "
        f"MiB of node 1: {[round(it) for it in sizes]}",
    )


@situation
def growth_on_postgres():
    # The run has the changes of months in minutes, so autovacuum must also look more often.
    pg = Postgres(settings="autovacuum_naptime=5s\n")
    query = "SELECT sum(pg_total_relation_size(relid)) FROM pg_stat_user_tables"
    measure_growth(Cluster(brokers=[101]), lambda: int(pg.sql(query, database="m1")))


@situation
def growth_on_sqlite():
    cluster = Cluster(lambda n: f"sqlite:m{n}/raft.db", [101])
    measure_growth(cluster, lambda: sum(map(os.path.getsize, glob.glob("m1/raft.db*"))))
