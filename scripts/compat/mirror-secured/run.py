#!/usr/bin/env python3
"""Migrates from a secured Apache Kafka 4.4 to a secured cluster with another CA and other users.

usage: scripts/compat/mirror-secured/run.py [--short | --install]

--short     only the logins and the plan
--install   only downloads Kafka
DMQ         path of the binary, target/release/dmq by default

Needs Java 25, mvn and openssl.
"""
import contextlib
import json
import os
import subprocess
import sys
import tempfile
import time
from pathlib import Path

sys.dont_write_bytecode = True
from source import HERE, MODULES, SECRET, SESSION_SECONDS, Source, install, token

DMQ = os.path.abspath(os.environ.get("DMQ", HERE.parents[2] / "target/release/dmq"))
TARGET = "--services dmq/services.json --security-directory dmq/data/security"
PASSWORD = ["sasl.username=mirror", f"sasl.password={SECRET}"]
BEARER = "sasl.mechanism=OAUTHBEARER"


def dmq(words, *expected, fails=False, cluster=TARGET, input=None, seconds=0):
    """Runs a command until it has the expected result, for up to `seconds`. Returns its output."""
    deadline = time.monotonic() + seconds
    while True:
        done = subprocess.run([DMQ, *f"{words} {cluster}".split()], input=input, text=True, capture_output=True)
        output = done.stdout + done.stderr
        assert SECRET not in output, f"`{words}` shows the secret"
        if bool(done.returncode) == fails and all(text in output for text in expected):
            return done.stdout
        assert time.monotonic() < deadline, f"`{words}`: expected {expected}, exit code {done.returncode}\n{output}"
        time.sleep(0.5)


def check_logins(source):
    """Returns the options for each way to log in."""
    Path("valid.jwt").write_text(token(3600))
    Path("expired.jwt").write_text(token(-3600))
    url = "sasl.oauthbearer.token.endpoint.url"
    jaas = f'sasl.jaas.config={MODULES}.scram.ScramLoginModule required username="mirror" password="{SECRET}";'
    provider = [BEARER, f"{url}={source.token_url}", "https.ca.location=ca.crt", "sasl.oauthbearer.scope=kafka",
                "sasl.oauthbearer.client.id=mirror", f"sasl.oauthbearer.client.secret={SECRET}"]
    logins = {name: source.client_file(name, listener, settings) for name, listener, settings in [
        ("scram-256", "SCRAM", ["sasl.mechanism=SCRAM-SHA-256", *PASSWORD]),
        ("scram-512", "SASL", ["sasl.mechanism=SCRAM-SHA-512", jaas]),
        ("plain", "SASL", ["sasl.mechanism=PLAIN", *PASSWORD]),
        ("token-file", "SASL", [BEARER, f"{url}=file:valid.jwt"]),
        ("provider", "SASL", provider),
        ("certificate", "MTLS", ["ssl.keystore.location=mirror.pem"]),
    ]} | {"none": source.address["OPEN"]}
    for name, options in logins.items():
        # The first handshakes of a new JVM can exceed the timeout for metadata.
        dmq(f"backup create backups/{name} --topic orders --bootstrap {options}", seconds=30)
    for listener, settings, reason in [
        ("SASL", ["sasl.mechanism=SCRAM-SHA-512", *PASSWORD, "sasl.password=wrong"], "check the credentials"),
        ("SCRAM", ["sasl.mechanism=PLAIN", *PASSWORD], "one of: SCRAM-SHA-256"),
        ("SASL", [BEARER, f"{url}=file:expired.jwt"], "the token is not valid"),
        ("SASL", [*provider, "sasl.oauthbearer.client.id=other"], "status 401"),
        ("MTLS", ["ssl.truststore.location=dmq/data/security/ca.crt"], "UnknownIssuer"),
        ("MTLS", ["ssl.certificate.location=server.crt", "ssl.key.location=mirror.key"], "does not belong"),
        # The source would accept the certificate with which the command logs in to the target.
        ("MTLS", [], "cannot connect to the source"),
    ]:
        dmq(f"mirror start old --from {source.client_file('wrong', listener, settings)}", reason, fails=True)
    return logins


def check_plan(source, logins):
    source.run("ALLOW User:* orders")
    source.run("DENY User:CN=intern,O=Example orders")
    plan = dmq(f"mirror start old --from {logins['scram-512']} --dry-run -o json", "--replication-factor 3",
               "`User:CN=intern,O=Example` cannot occur here", seconds=30)
    assert [topic["offsets"] for topic in json.loads(plan)] == [2], plan
    dmq("backup restore backups/plain --topic orders --dry-run", "--replication-factor 3")
    dmq("backup restore backups/plain --topic orders --replication-factor 4", "from 1 to 3", fails=True)
    dmq("backup restore backups/plain --topic orders --as restored --replication-factor 2")
    assert json.loads(dmq("topic describe restored -o json"))["replicationFactor"] == 2


def migrate(source, logins, kafka):
    dmq(f"mirror start old --from {logins['provider']} --replication-factor 3")
    dmq("consume orders", "a\nb\n", seconds=60)
    assert json.loads(dmq("topic describe orders -o json"))["replicationFactor"] == 3
    assert "orders" not in dmq("acl list"), "the intern could read the copy"
    # The copy must outlast the first tokens and sessions.
    end = time.monotonic() + 2 * SESSION_SECONDS
    while (now := time.monotonic()) < end:
        dmq("produce orders", cluster=kafka, input=f"{now}\n")
        dmq("consume orders", str(now), seconds=60)
    promote = "mirror promote old --quiet 1s --source-config provider.properties"
    source.run("start-streams orders")
    dmq(promote, "FAIL  group app", "FAIL  acls", fails=True, seconds=60)
    source.run("stop-streams")
    dmq("deny intern consume orders --group interns")
    dmq("mirror start old --external --source-config scram-512.properties", "copied 1 ACL")
    with subprocess.Popen([DMQ, *f"mirror run old {TARGET}".split()]) as external:
        try:
            dmq("mirror status old", f"process {external.pid}", seconds=60)
            dmq("produce orders", cluster=kafka, input="last\n")
            dmq(promote, "promoted orders", seconds=120)
        finally:
            external.kill()
    dmq("produce orders", input="new\n")
    dmq("mirror back old")
    assert dmq("consume orders", "last\nnew\n", cluster=kafka) == dmq("consume orders")
    found = subprocess.run(["grep", "-rlF", SECRET, "dmq", "backups"], capture_output=True, text=True).stdout
    assert not found, f"the secret is in {found}"


def main(options):
    if options not in ([], ["--short"], ["--install"]):
        sys.exit(__doc__)
    install()
    if options == ["--install"]:
        return
    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as cleanup:
        os.chdir(work)
        cluster = HERE.parents[1] / "bench/our-cluster.sh"
        cleanup.callback(subprocess.run, [cluster, "stop", f"{work}/dmq"])
        subprocess.run([cluster, "start", f"{work}/dmq"], check=True, env=os.environ | {"SECURE": "1", "DMQ": DMQ})
        source = Source([Path("dmq/data/security", name) for name in ("ca.crt", "users-ca.crt")])
        cleanup.callback(source.stop)
        kafka = f"--bootstrap {source.address['OPEN']}"
        source.run("topic orders")
        dmq("produce orders", cluster=kafka, input="a\nb\n")
        logins = check_logins(source)
        check_plan(source, logins)
        print("ok: logins and plan", flush=True)
        if not options:
            migrate(source, logins, kafka)
            print("ok: migration and return")


main(sys.argv[1:])
