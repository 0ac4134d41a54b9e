"""docker-compose.yml and deploy/compose/production.yml, with the commands that users are given."""

import collections
import concurrent.futures
import itertools
import os
import pathlib
import socket

import pytest
from confluent_kafka import Producer

from shell import HERE, attempt, documented, header, run, wait_until

DEVELOPMENT = "docker-compose.yml"
PRODUCTION = "deploy/compose/production.yml"
PARTITIONS = 6
SLOWEST_WRITE_SECONDS = 5


def starting_with(program, path):
    return next(command for command in header(path) if command.startswith(program))


def status(options):
    return run(f"curl --silent --output /dev/null --write-out '%{{http_code}}' {options}")


@pytest.fixture
def production(monkeypatch):
    """The cluster and the variables after all commands of the header except the last."""
    output = run("\n".join([*header(PRODUCTION)[:-1], 'echo "$DMQ_PASSWORD"']))
    monkeypatch.setenv("DMQ_PASSWORD", output.split()[-1])
    monkeypatch.setenv("COMPOSE_FILE", PRODUCTION)


@pytest.mark.parametrize(("path", "image"), [(DEVELOPMENT, "dmq"), (PRODUCTION, "dmq-production")])
def test_the_commands_in_the_header_work(path, image, pytestconfig):
    assert "::1" in {address[4][0] for address in socket.getaddrinfo("localhost", 1)}
    # The first round must build the image.
    attempt(f"docker image rm {image}")
    for _ in range(pytestconfig.getoption("rounds")):
        lines = run("\n".join(header(path))).splitlines()
        assert "hello" in lines
        assert not [line for line in lines if line.startswith(("%3", "% ERROR"))], "kcat has reported an error"
        assert run("docker ps --all --quiet; docker volume ls --quiet --filter name=dmq") == ""


def test_the_development_cluster_returns_after_a_restart_of_the_engine():
    run("\n".join(header(DEVELOPMENT)[:-1]))
    run(f"{HERE}/../lab.sh restart-docker")
    wait_until("docker compose exec dmq dmq cluster status")
    assert "hello" in run(starting_with("kcat", DEVELOPMENT))
    assert "orders" in run("docker run --rm --network dmq-local_default dmq sh -c "
                           "'wget -q -O - http://dmq:9091/api/v1/metadata/topics'")


def test_production_returns_after_a_restart_of_the_engine(production):
    run(f"{HERE}/../lab.sh restart-docker")
    wait_until("docker compose run --rm admin cluster status")
    assert "hello" in run(starting_with("kcat", PRODUCTION))
    assert status("localhost:8080") == "200"


def test_production_serves_only_clients_that_log_in(production):
    for url in ["https://localhost:8081/metrics", "https://localhost:9091/api/v1/metadata/topics"]:
        assert status(f"--cacert ca.crt {url}") == "401"
    assert attempt("kcat -b 127.0.0.1:19092 -L -m 3").returncode != 0
    topics = "localhost:8080/api/v1/metadata/topics"
    assert status(topics) == "401"
    assert status(f'--user "alice:$DMQ_PASSWORD" {topics}') == "200"
    login = '{"user": "alice", "password": "%s"}' % os.environ["DMQ_PASSWORD"]
    assert status(f"localhost:8080/api/v1/session --json '{login}'") == "204"
    assert run(documented("--network dmq_default")) == "hello\n"
    for service in ["metadata-1", "broker-101", "console"]:
        keys = run(f"docker compose exec {service} find /etc/dmq -name '*.key'").split()
        assert [pathlib.Path(key).stem for key in keys] == ([] if service == "console" else [service])


def test_the_certificate_of_prometheus_reads_metrics_until_it_is_revoked(production):
    run("docker compose run --rm --no-deps prometheus-permissions")
    run("docker run --rm --user 65534 -v dmq_prometheus-tls:/tls dmq sh -c 'cat /tls/client.*' >prometheus.pem")
    curl = "curl --fail --silent --cacert ca.crt --cert prometheus.pem"
    for port in [8081, 9091]:
        assert "dmq_" in wait_until(f"{curl} https://localhost:{port}/metrics", 30)
    assert status("--cacert ca.crt --cert prometheus.pem https://localhost:8081/api/v1/topics/orders/records "
                  """--json '{"records": [{"value": "forged"}]}'""") == "403"
    assert "created" not in run(documented("cert revoke")), "young certificates are kept"
    wait_until(f"! {curl} https://localhost:8081/metrics", 30)


def test_a_rolling_update_does_not_pause_writes(production):
    run(f"docker compose run --rm admin topic create load --partitions {PARTITIONS}")
    login = {"security.protocol": "sasl_ssl", "ssl.ca.location": "ca.crt", "sasl.mechanisms": "SCRAM-SHA-256",
             "sasl.username": "alice", "sasl.password": os.environ["DMQ_PASSWORD"]}
    producer = Producer(login | {"bootstrap.servers": "127.0.0.1:19092", "enable.idempotence": True, "log_level": 0})
    producer.list_topics("load", timeout=60)
    containers = "docker ps --quiet --filter name=broker --filter name=metadata"
    before, results = set(run(containers).split()), []
    with concurrent.futures.ThreadPoolExecutor() as threads:
        update = threads.submit(run, documented("--force-recreate"))
        for sent in itertools.count():
            if concurrent.futures.wait([update], 0.02).done:
                break
            producer.produce("load", str(sent), partition=sent % PARTITIONS,
                             on_delivery=lambda error, message: results.append((error, message.latency())))
            producer.poll(0)
        update.result()
    assert producer.flush(60) == 0
    after = set(run(containers).split())
    assert len(after) == 6 and not after & before
    assert not [error for error, _ in results if error]
    slowest = max(latency for _, latency in results)
    print(f"{sent} records, slowest write {slowest:.1f} s")
    assert slowest <= SLOWEST_WRITE_SECONDS

    stored = collections.defaultdict(list)
    kcat = starting_with("kcat", PRODUCTION).replace("orders", "load")
    for line in run(f"{kcat} -q -f '%p %s\\n'").splitlines():
        partition, number = map(int, line.split())
        stored[partition].append(number)
    assert stored == {partition: list(range(partition, sent, PARTITIONS)) for partition in range(PARTITIONS)}
