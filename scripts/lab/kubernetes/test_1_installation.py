"""The installed chart: access from outside, certificates and the cluster file."""

import secrets
import ssl

import pytest

from cluster import CA_FILE, EXTERNAL, LOGIN, NODE, attempt, processes, query, run, upgrade, wait_until
from cluster import wait_until_healthy
from load import Load, create_topic

pytestmark = pytest.mark.usefixtures("release")


def kcat(settings, words):
    options = " ".join(f"-X {name}={value}" for name, value in settings.items())
    return f"kcat -b {EXTERNAL} {options} {words}"


def test_kcat_reaches_the_cluster_from_outside_only_with_tls_and_a_login():
    run("helm test dmq")
    topic = create_topic()
    listed = run(kcat(LOGIN, "-L"))
    assert all(f"broker {id} at {NODE}:31{id}" in listed for id in (101, 102, 103)), listed
    for partition in range(3):
        run(kcat(LOGIN, f"-P -t {topic} -p {partition}"), f"record-{partition}\n")
    assert sorted(run(kcat(LOGIN, f"-C -t {topic} -e")).split()) == ["record-0", "record-1", "record-2"]

    for wrong in [{"security.protocol": "plaintext"}, {"security.protocol": "ssl"}]:
        assert attempt(kcat(LOGIN | wrong, "-L -m 3")).returncode != 0, wrong
    refused = attempt(kcat(LOGIN | {"sasl.password": "wrong"}, "-L -m 3"))
    assert refused.returncode != 0 and "SASL authentication error" in refused.stderr
    assert "authorization failed" in attempt(kcat(LOGIN, "-P -t forbidden"), "record\n").stderr


def test_brokers_take_their_rack_from_the_zone_of_their_node():
    assert [broker["rack"] for broker in query("broker list")] == ["a"] * 3


def test_changed_secrets_take_effect_without_a_restart():
    addresses = [(NODE, 31000 + id) for id in (101, 102, 103)]
    addresses += [(f"dmq-metadata-{id}.dmq.svc", 9091) for id in (1, 2, 3)]

    def certificates():
        return {ssl.get_server_certificate(address, ca_certs=str(CA_FILE), timeout=10) for address in addresses}

    before, old = processes(), certificates()
    with Load() as load:
        run("kubectl delete secret dmq-broker-tls dmq-metadata-tls")
        run("kubectl create job renew --from cronjob/dmq-certificates")
        run("kubectl wait --for condition=Complete job/renew --timeout 120s")
        run("kubectl delete job renew")
        wait_until("all nodes present new certificates", lambda: not certificates() & old, 120)
    load.check_undisturbed()
    wait_until_healthy()
    assert processes() == before


def test_a_job_applies_the_cluster_file(tmp_path):
    topic, file, before = f"test-{secrets.token_hex(4)}", tmp_path / "cluster.yaml", processes()
    for count in (2, 4):
        file.write_text(f"version: 1\ntopics:\n  {topic}:\n    partitions: {count}\n    replicationFactor: 3\n")
        run(upgrade(f"--set-file clusterFile.content={file}"))
        assert query(f"topic describe {topic}")["numPartitions"] == count
    run(upgrade("--set clusterFile.content="))
    assert processes() == before
