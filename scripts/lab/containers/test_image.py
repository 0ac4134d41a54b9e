"""The image, and its single broker for application tests."""

import os
import shutil
import subprocess

import pytest
from testcontainers.community.kafka import KafkaContainer
from testcontainers.core.config import testcontainers_config

from shell import HERE, attempt, documented, run, wait_until


def round_trip(address):
    run(f"echo hello | kcat -b {address} -P -t greetings")
    return run(f"kcat -b {address} -G readers -o beginning -e -q greetings")


@pytest.mark.parametrize("command", ["version", "dmq version", "sh -c 'dmq version'"])
def test_a_command_can_start_with_dmq_or_with_its_arguments(command):
    assert run(f"docker run --rm dmq {command}").startswith("dmq ")


@pytest.mark.parametrize("platform", ["linux/amd64", "linux/arm64"])
def test_the_build_refuses_a_program_that_cannot_start(platform, tmp_path):
    shutil.copytree("deploy/image", tmp_path / "deploy/image")
    shutil.copy("Dockerfile", tmp_path)
    # The base image lacks the libraries of curl.
    shutil.copy(shutil.which("curl"), tmp_path / "dmq")
    build = attempt(f"docker buildx build --progress plain --target files --platform {platform} {tmp_path}")
    assert build.returncode != 0
    assert f"it must be a static program for {platform}" in build.stdout


def test_the_default_broker_runs_as_any_user_with_a_read_only_root():
    run("docker run -d --name kafka --read-only --cap-drop ALL --user 4711:4711 -p 127.0.0.1:9092:9092 dmq")
    wait_until("docker logs kafka 2>&1 | grep 'ready for Kafka clients'")
    assert round_trip("127.0.0.1:9092") == "hello\n"
    assert run("docker exec kafka dmq consume greetings") == "hello\n"
    run("docker stop kafka")
    assert run("docker wait kafka") == "0\n"


def test_a_compose_service_for_apache_kafka_needs_only_another_image(monkeypatch):
    monkeypatch.setenv("COMPOSE_FILE", str(HERE / "apache-kafka.yml"))
    run("docker compose up --wait")
    assert round_trip("127.0.0.1:9092") == "hello\n"
    run("docker compose down && docker compose up --wait")
    client = "docker run --rm --network apache-kafka_default dmq"
    assert run(f"{client} consume greetings --bootstrap broker:19092") == "hello\n"
    assert "with 3 partitions" in run("kcat -b 127.0.0.1:9092 -L -t greetings")


def test_the_documented_service_starts(tmp_path):
    (tmp_path / "compose.yml").write_text(documented("KAFKA_LISTENERS", "yaml"))
    run(f"docker compose --file {tmp_path}/compose.yml up --wait")
    assert round_trip("127.0.0.1:9092") == "hello\n"


def test_a_mounted_file_and_a_directory_of_kafkas_user(tmp_path):
    (tmp_path / "server.properties").write_text("num.partitions=3\n")
    run(f"chmod 755 {tmp_path}; install --directory --owner 1000 --mode 700 {tmp_path}/data")
    volumes = f"-v {tmp_path}:/mnt/shared/config:ro -v {tmp_path}/data:/tmp/kraft-combined-logs"
    run(f"docker run -d --name kafka {volumes} -p 127.0.0.1:9092:9092 dmq")
    wait_until("docker logs kafka 2>/dev/null | grep 'Kafka Server started'")
    assert round_trip("127.0.0.1:9092") == "hello\n"
    assert "with 3 partitions" in run("kcat -b 127.0.0.1:9092 -L -t greetings")
    assert (tmp_path / "data/broker").is_dir()


@pytest.mark.parametrize("command", ["$MODULES/kafka_module", f"node {HERE}/kafka_module.cjs"], ids=["go", "node"])
def test_testcontainers_for(command):
    run("docker tag dmq dmq:8.0.0")
    script = f"TESTCONTAINERS_RYUK_DISABLED=true NODE_PATH=$MODULES/node_modules exec {command}"
    with subprocess.Popen(script, shell=True, text=True, stdin=subprocess.PIPE, stdout=subprocess.PIPE) as module:
        assert round_trip(module.stdout.readline().strip()) == "hello\n"
    assert module.returncode == 0


def test_testcontainers_for_java():
    # The first property selects a version of the API that the engine has.
    version = run("docker version --format '{{.Server.APIVersion}}'").strip()
    java = f"java -Dapi.version={version} -cp '{os.environ['MODULES']}/jars/*' {HERE}/KafkaModule.java"
    # Both of these features need other images.
    output = run(f"TESTCONTAINERS_RYUK_DISABLED=true TESTCONTAINERS_CHECKS_DISABLE=true {java}")
    assert output.count("read [committed]") == 2


@pytest.mark.parametrize("kraft", [False, True])
def test_testcontainers_for_python(kraft):
    testcontainers_config.ryuk_disabled = True
    # `with_kraft` reads a version of Confluent Platform from the tag.
    run("docker tag dmq dmq:8.0.0")
    container = KafkaContainer("dmq:8.0.0").with_kraft() if kraft else KafkaContainer("dmq")
    with container as kafka:
        assert round_trip(kafka.get_bootstrap_server()) == "hello\n"
