#!/usr/bin/env python3
"""Follows docs/operate/leaving.md with Apache Kafka and MirrorMaker 2, and checks what arrives.

usage: scripts/compat/leaving.py

DMQ         path of the binary, target/release/dmq by default
REGISTRY    URL of an empty schema registry; by default, that of a second cluster

Needs Java 25 and mvn.
"""
import contextlib
import json
import os
import re
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path

ROOT = Path(__file__).resolve().parents[2]
DMQ = os.path.abspath(os.environ.get("DMQ", ROOT / "target/release/dmq"))
TOOLS = ROOT / "scripts/compat/kafka-tools.sh"
MIRROR_MAKER = ROOT / "target/mirror-maker"
# For each topic, the settings that must arrive, and those that Kafka would refuse.
TOPICS = {
    "ledger": (["retention.ms=-1"], ["deletion.protection=true", "segment.bytes=100000"]),
    "users": (["cleanup.policy=compact"], ["confluent.value.schema.validation=true", "schema.validation.mode=report"]),
    "tiered": (["retention.ms=-1"], ["remote.storage.enable=true"]),
}
SCHEMA = {"schema": json.dumps({"type": "record", "name": "User", "fields": [{"name": "id", "type": "long"}]})}
ABORT = """
import org.apache.kafka.clients.producer.*;
import org.apache.kafka.common.serialization.StringSerializer;

void main(String[] args) throws Exception {
    var config = Map.<String, Object>of("bootstrap.servers", args[0], "transactional.id", "abort");
    try (var producer = new KafkaProducer<>(config, new StringSerializer(), new StringSerializer())) {
        producer.initTransactions();
        producer.beginTransaction();
        producer.send(new ProducerRecord<>("ledger", "k", "aborted")).get();
        producer.abortTransaction();
    }
}
"""
# The programs of the guide.
SHELL = f"""
set -euo pipefail
dmq() {{ "{DMQ}" "$@" --services here.d/services.json; }}
kafka-topics.sh() {{ "{TOOLS}" topics "$@"; }}
kafka-configs.sh() {{ "{TOOLS}" configs "$@"; }}
kafka-consumer-groups.sh() {{ "{TOOLS}" consumer-groups "$@"; }}
connect-mirror-maker.sh() {{
    exec java -Xmx512m -cp "{MIRROR_MAKER}/*" org.apache.kafka.connect.mirror.MirrorMaker "$@"
}}
"""


def run(script, seconds=0, until=lambda _: True):
    """Repeats a script for up to `seconds`, until it succeeds with the expected output."""
    deadline = time.monotonic() + seconds
    while True:
        done = subprocess.run(["bash", "-c", SHELL + script], text=True, capture_output=True)
        if done.returncode == 0 and until(done.stdout):
            return done.stdout
        assert time.monotonic() < deadline, f"`{script}`: exit code {done.returncode}\n{done.stdout}{done.stderr}"
        time.sleep(1)


def call(url, body=None):
    request = urllib.request.Request(url, body and json.dumps(body).encode(), {"content-type": "application/json"})
    with urllib.request.urlopen(request, timeout=60) as response:
        return json.load(response)


def start(cleanup, script, directory, *settings):
    """Returns the bootstrap servers of a new cluster."""
    command, directory = ROOT / "scripts/bench" / script, os.path.abspath(directory)
    cleanup.callback(subprocess.run, [command, "stop", directory])
    return subprocess.check_output([command, "start", directory, *settings], text=True).strip()


def rest_url(directory):
    broker = json.loads(Path(directory, "services.json").read_text())["services"]["storage-services"][0]
    return f"http://{broker['host']}:{broker['port']}"


def fill(bootstrap):
    """Creates topics with records, a schema, and two groups. Returns the settings that must arrive."""
    for topic, (kept, refused) in TOPICS.items():
        run(f"dmq topic create {topic} --partitions 2 -c {' -c '.join(kept + refused)}")
        run(f"seq 100 | sed 's/.*/&:&/' | dmq produce {topic} --key-separator :")
    # This topic sets each setting, so Kafka refuses it if one that Kafka lacks is copied.
    described = run(f"kafka-configs.sh --bootstrap-server {bootstrap} --describe --all --topic users")
    settings = re.findall(r"^  (\S+=\S+) sensitive", described, re.MULTILINE)
    assert "schema.validation.mode=report" in settings and len(settings) > 40, described
    run(f"dmq topic create all -c {' -c '.join(settings)} -c retention.ms=-1")
    Path("Abort.java").write_text(ABORT)
    run(f'java -cp "{MIRROR_MAKER}/*" Abort.java {bootstrap} && dmq consume ledger', until=lambda output: "aborted" in output)
    run("dmq consume ledger --read-committed --group behind --count 50")
    run("seq 101 200 | dmq produce ledger && dmq consume ledger --read-committed --group billing")
    call(f"{rest_url('here.d')}/subjects/users-value/versions", SCHEMA)
    return {topic: kept for topic, (kept, _) in TOPICS.items()} | {"all": ["retention.ms=-1", "cleanup.policy=compact"]}


def follow_guide(cleanup, addresses):
    """Runs the blocks of the guide. Returns MirrorMaker's process, and the last block."""
    page = (ROOT / "docs/operate/leaving.md").read_text()
    for kind, block in re.findall(r"^```([^\n]+)\n(.*?)^```", page, re.MULTILINE | re.DOTALL):
        block = re.sub("|".join(map(re.escape, addresses)), lambda found: addresses[found[0]], block)
        if kind == "sh until-ctrl-c":
            process = subprocess.Popen(["bash", "-c", SHELL + block])
            cleanup.callback(process.kill)
        elif kind.startswith("sh"):
            run(block, seconds=300 if kind == "sh repeat" else 0)
        else:
            Path(kind.partition("file=")[2]).write_text(block)
    return process, block


def has_arrived(output, settings):
    """Whether the guide's last block shows all settings, and the offsets of both groups."""
    topics = dict(re.findall(r"^Topic: (\S+)\t.*Configs: (.*)", output, re.MULTILINE))
    lags = re.findall(r"^(billing|behind) +ledger +\d+ +\d+ +\d+ +(\d+)", output, re.MULTILINE)
    return (all(set(kept) <= set(topics.get(topic, "").split(",")) for topic, kept in settings.items())
            and lags.count(("billing", "0")) == 2 and any(group == "behind" for group, _ in lags))


def main():
    subprocess.run(["mvn", "--quiet", "--batch-mode", "--file", ROOT / "scripts/bench/mirror-maker.xml",
                    "dependency:copy-dependencies", "-DincludeScope=runtime", f"-DoutputDirectory={MIRROR_MAKER}"], check=True)
    with tempfile.TemporaryDirectory() as work, contextlib.ExitStack() as cleanup:
        os.chdir(work)
        os.environ.update(DMQ=DMQ, KAFKA_HEAP="384m", DMQ_SET=f"remote.storage.url=file://{work}/tier")
        here = start(cleanup, "our-cluster.sh", "here.d")
        if not (registry := os.environ.get("REGISTRY")):
            del os.environ["DMQ_SET"]
            start(cleanup, "our-cluster.sh", "registry.d")
            registry = rest_url("registry.d")
        kafka = start(cleanup, "kafka-cluster.sh", "kafka.d", "auto.create.topics.enable=false", "offsets.topic.num.partitions=1",
                      "group.initial.rebalance.delay.ms=0", "broker.session.timeout.ms=60000")
        settings = fill(here)
        addresses = {"localhost:19092": here, "kafka1:9092": kafka, "https://registry.example.com": registry}
        mirror_maker, last_block = follow_guide(cleanup, addresses)
        run(last_block, seconds=300, until=lambda output: has_arrived(output, settings))
        mirror_maker.kill()

        run(f"echo new | dmq produce ledger --bootstrap {kafka}")
        unread = lambda group, options="": set(run(f"dmq consume ledger --read-committed --group {group} {options}").split())
        assert unread("billing", f"--bootstrap {kafka}") == {"new"}
        assert unread("behind", f"--bootstrap {kafka}") > unread("behind"), "the group has skipped records"
        versions = [call(f"{url}/subjects/users-value/versions/1") for url in (rest_url("here.d"), registry)]
        assert len({(it["id"], it["guid"]) for it in versions}) == 1, versions
        print("ok: topics, settings, offsets and schemas have arrived in Kafka")


main()
