"""Postgres servers, their standbys, and PgBouncer."""

import contextlib
import glob
import os
import signal
import subprocess
import time

from support import (
    NODES,
    drop_packets,
    read,
    sh,
    spawn,
    until,
    write,
)

PG = os.environ.get("PGBIN") or max(glob.glob("/usr/lib/postgresql/*/bin"), default="/usr/bin")
PASSWORD = "Zq7staged"
UNPRIVILEGED = {"user": 65534, "group": 65534, "extra_groups": []}


class Postgres:
    """A server with the databases m1 to m3. Their owner `dmq` has no special attributes."""

    def __init__(self, name="pg", port=5432, standby_of=None, encoding="UTF8", settings=""):
        self.name, self.data = name, os.path.abspath(name)
        os.mkdir(name, 0o700)
        os.chown(name, 65534, 65534)
        if standby_of:
            sh(
                PG + "/pg_basebackup",
                "-h",
                "127.0.0.20",
                "-p",
                standby_of.port,
                "-U",
                "admin",
                "-D",
                self.data,
                "-RN",
                "-c",
                "fast",
                **UNPRIVILEGED,
            )
        else:
            sh(PG + "/initdb", "-N", "-U", "admin", "-E", encoding, "--locale=C", self.data, **UNPRIVILEGED)
            write(
                name + "/pg_hba.conf",
                "host all,replication admin all trust\nhost all all all scram-sha-256\n",
            )
            write(
                name + "/postgresql.conf",
                "listen_addresses='0.0.0.0'\nunix_socket_directories=''\n"
                "shared_buffers=32MB\ndynamic_shared_memory_type=mmap\n" + settings,
                "a",
            )
        self.start(port)
        if not standby_of:
            self.sql(
                f"CREATE ROLE dmq LOGIN PASSWORD '{PASSWORD}'",
                *[f"CREATE DATABASE m{n} OWNER dmq" for n in NODES],
            )

    def start(self, port=None):
        self.port = port or self.port
        self.process = spawn(self.name, PG + "/postgres", "-D", self.data, "-p", self.port, **UNPRIVILEGED)
        assert until(lambda: self.sql("SELECT 1", check=False) == "1"), read(self.name + ".log")

    def stop(self, how=signal.SIGINT):
        self.process.send_signal(how)
        self.process.wait(30)

    def signal_all(self, how):
        self.process.send_signal(how)
        for pid in sh("ps", "-o", "pid=", "--ppid", self.process.pid).split():
            with contextlib.suppress(ProcessLookupError):
                os.kill(int(pid), how)

    def interrupt_nodes(self, how="terminate", condition="true"):
        self.sql(f"SELECT pg_{how}_backend(pid) FROM pg_stat_activity WHERE usename = 'dmq' AND {condition}")

    def client(self, program, database):
        return [f"{PG}/{program}", "-h", "127.0.0.1", "-p", str(self.port), "-U", "admin", "-d", database]

    def sql(self, *commands, database="postgres", check=True):
        return sh(
            *self.client("psql", database),
            "-XAtq",
            "-vON_ERROR_STOP=1",
            *["-c" + it for it in commands],
            check=check,
        )

    def in_each(self, *commands):
        return [self.sql(*commands, database=f"m{n}") for n in NODES]

    def set(self, name, value):
        self.sql(f"ALTER SYSTEM SET {name} = '{value}'", "SELECT pg_reload_conf()")
        time.sleep(0.5)

    def session(self, database, text):
        """Runs statements in a session that stays open until `communicate` is called."""
        process = spawn("session", *self.client("psql", database), "-X", stdin=subprocess.PIPE, bufsize=0)
        process.stdin.write(text.encode() + b";\n")
        time.sleep(0.5)
        return process

    def standby(self, synchronous):
        standby = Postgres("standby", 5433, standby_of=self)
        if synchronous:
            self.set("synchronous_standby_names", "*")
        self.wait_for_standby(synchronous)
        return standby

    def wait_for_standby(self, synchronous=True):
        state = "streaming|" + ("sync" if synchronous else "async")
        assert until(lambda: self.sql("SELECT state, sync_state FROM pg_stat_replication") == state)

    def cut_off_standby(self, after=1):
        time.sleep(after)
        drop_packets("src 127.0.0.20", "dst 127.0.0.20")

    def fail_over_to(self, standby):
        """This server crashes. The standby is promoted, and then takes over its address."""
        self.stop(signal.SIGQUIT)
        standby.sql("SELECT pg_promote()")
        standby.stop()
        standby.start(self.port)


def url(node, port=5432, password=PASSWORD, database=None):
    """Each node has its own address of the server, so that it can be cut off alone."""
    return f"postgres://dmq{password and ':' + password}@127.0.0.1{node}:{port}/{database or f'm{node}'}"


def url_with_standby(node):
    hosts = f"127.0.0.1{node}:5432,127.0.0.1{node}:5433"
    return f"postgres://dmq:{PASSWORD}@{hosts}/m{node}?target_session_attrs=read-write"


def pgbouncer(mode, port, settings=""):
    write("users.txt", f'"dmq" "{PASSWORD}"\n')
    write(
        f"{port}.ini",
        f"[databases]\n* = host=127.0.0.1\n[pgbouncer]\nlisten_addr=0.0.0.0\nlisten_port={port}\n"
        f"unix_socket_dir=\nauth_type=scram-sha-256\nauth_file=users.txt\npool_mode={mode}\n{settings}\n",
    )
    process = spawn("pgbouncer", os.environ.get("PGBOUNCER", "pgbouncer"), f"{port}.ini", **UNPRIVILEGED)
    time.sleep(1)
    assert process.poll() is None, read("pgbouncer.log")
    return process
