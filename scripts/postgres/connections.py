"""Passwords, TLS, several hosts and poolers."""

import os
from urllib.parse import quote

from cluster import DMQ, Cluster, last_error, try_url
from server import PASSWORD, Postgres, pgbouncer, url, url_with_standby
from support import judge, read, sh, situation, spawn, until, write


@situation
def password_rotation():
    pg = Postgres()
    write("pgpass", f"*:*:*:dmq:{PASSWORD}\n")
    os.chmod("pgpass", 0o600)
    cluster = Cluster(lambda n: url(n, password=""), env={"PGPASSFILE": os.path.abspath("pgpass")})
    pg.sql("ALTER ROLE dmq PASSWORD 'rotated'")
    write("pgpass", "*:*:*:dmq:rotated\n")
    judge(cluster.works(), "open connections continue")
    history = cluster.call("GET", "metadata/history")[0]
    pg.interrupt_nodes()
    works = cluster.works()
    judge(
        works and history == 200 and not cluster.exits,
        f"password file updated; history: {history}; next connection: {cluster.exit_codes()}; "
        f"works again: {works}; {last_error(1)}",
    )


@situation
def password_characters():
    pg = Postgres()
    for password, is_escaped in [
        (f"@/?#%:& ${{x}}\u00e4{PASSWORD}", True),
        (f"a@{PASSWORD}", False),
        (f"a/{PASSWORD}+=", False),
        (f"a#{PASSWORD}", False),
        (f"12/{PASSWORD}", False),
    ]:
        pg.sql(f"ALTER ROLE dmq PASSWORD '{password}'")
        result = try_url(url(1, password=quote(password, safe="") if is_escaped else password))
        leaks = PASSWORD in read("single.log")
        judge(
            not leaks and (result == "ready" or not is_escaped),
            f"{password}, escaped: {is_escaped}, in the log: {leaks}; {result}",
        )


@situation
def password_in_ps():
    Postgres().sql("ALTER ROLE dmq CREATEDB")
    output = sh(DMQ, "up", "-d", "--brokers", 1, "--postgres", url_with_standby(1))
    files = sh("grep", "-rl", PASSWORD, "data", check=False)
    judge(not files and PASSWORD not in output, f"files with the password: {files or 'none'}")
    shown = [it for it in sh("ps", "-eww", "-o", "args").splitlines() if PASSWORD in it]
    judge(
        not shown, f"{len(shown)} processes show the password after `dmq up -d --postgres URL` has returned"
    )
    sh(DMQ, "down")
    spawn("up", DMQ, "up", "--brokers", 1, "--postgres", url_with_standby(1))
    assert until(lambda: "metadata-node" in sh("ps", "-eww", "-o", "args"))
    judge(PASSWORD not in sh("ps", "-eww", "-o", "args"), "the password of `dmq up` in the foreground")


@situation
def wrong_login():
    Postgres()
    for database, reason in [
        (url(1, password="wrong"), "password"),
        (url(1, database="x"), "does not exist"),
    ]:
        result = try_url(database)
        judge(result.startswith("exit") and reason in result, result)


def create_certificate(name, options=""):
    key = f"-newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout {name}.key"
    sh(*f"openssl req -x509 {key} -subj /CN={name} -out {name}.crt {options}".split())


@situation
def tls():
    create_certificate("ca")
    create_certificate("other")
    extensions = "-addext subjectAltName=DNS:localhost -addext basicConstraints=CA:FALSE"
    create_certificate("server", f"-CA ca.crt -CAkey ca.key {extensions}")
    os.chown("server.key", 65534, 65534)
    pg = Postgres(settings="ssl=on\nssl_cert_file='../server.crt'\nssl_key_file='../server.key'\n")

    def connect(host, ca):
        return try_url(f"postgres://dmq:{PASSWORD}@{host}/m1?sslmode=verify-full&sslrootcert={ca}.crt")

    for host in ["localhost", "127.0.0.2:1,localhost:5432"]:
        judge((result := connect(host, "ca")) == "ready", f"{host}: {result}")
    judge("certificate" in (result := connect("localhost", "other")), f"wrong CA: {result}")
    judge("certificate" in (result := connect("127.0.0.2", "ca")), f"wrong name: {result}")
    pg.set("ssl", "off")
    judge("TLS" in (result := connect("localhost", "ca")), f"server without TLS: {result}")


@situation
def multi_host():
    Postgres().standby(False)
    for rest in [
        "127.0.0.1:5433,127.0.0.1:5432/m1?",
        "127.0.0.1:5432,127.0.0.1:5433/m1?",
        "127.0.0.1,127.0.0.2/m1?",
    ]:
        result = try_url(f"postgres://dmq:{PASSWORD}@{rest}target_session_attrs=read-write")
        judge(result == "ready", f"{rest} {result}")


@situation
def pgbouncer_session():
    Postgres().sql("CREATE DATABASE single OWNER dmq")
    pgbouncer("session", 6431, "ignore_startup_parameters=extra_float_digits")
    judge((result := try_url(url(1, 6431, database="single"))) == "ready", f"usual settings: {result}")
    start = lambda: pgbouncer("session", 6432, "ignore_startup_parameters=extra_float_digits,options")
    pooler, cluster = start(), Cluster(lambda n: url(n, 6432))
    with cluster.changes() as keys:
        cluster.restart(1)
        assert until(lambda: cluster.ready(1))
        pooler.kill()
        pooler.wait()
        start()
        assert cluster.works()
    judge(
        not cluster.lost(keys) and not cluster.exits,
        f"`options` ignored; a node and the pooler restart: {cluster.exit_codes()}",
    )


@situation
def pgbouncer_transaction():
    Postgres()
    pgbouncer("transaction", 6432, "ignore_startup_parameters=extra_float_digits,options")
    for node, suffix in [(1, ""), (2, "?statement-cache-capacity=0")]:
        result = try_url(url(node, 6432) + suffix)
        judge(result.startswith("exit 3") and "pool" in result, f"{suffix} {result}")
