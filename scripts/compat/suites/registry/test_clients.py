"""Confluent's serializers in three languages with one registry. ../registry-clients.sh runs this file."""

import json
import os
import re
import subprocess
import sys
import urllib.request
from pathlib import Path

import order_pb2
import pytest
import refund_pb2
from confluent_kafka import OFFSET_BEGINNING, Consumer, KafkaError, KafkaException, Producer, TopicPartition
from confluent_kafka.schema_registry import SchemaRegistryClient, header_schema_id_serializer
from confluent_kafka.schema_registry.avro import AvroDeserializer, AvroSerializer
from confluent_kafka.schema_registry.error import SchemaRegistryError
from confluent_kafka.schema_registry.json_schema import JSONDeserializer, JSONSerializer
from confluent_kafka.schema_registry.protobuf import ProtobufDeserializer, ProtobufSerializer
from confluent_kafka.serialization import MessageField, SerializationContext
from google.protobuf.json_format import MessageToDict, ParseDict

HERE = Path(__file__).parent
BOOTSTRAP, URLS = os.environ["BOOTSTRAP"], os.environ["REGISTRY_URLS"]
PROGRAMS = Path(os.environ["BUILD"]) / "programs"
DMQ = [os.environ["DMQ"], "--services", Path(os.environ["CLUSTER_DIR"]).parent / "services.json"]
FORMATS, FRAMINGS = ["avro", "protobuf", "json"], ["prefix", "header"]
DEADLINE_S = 120


def run(*command, **options):
    done = subprocess.run(command, capture_output=True, text=True, timeout=DEADLINE_S, **options)
    assert done.returncode == 0, f"{command}: {done.stdout}{done.stderr}"
    return done.stdout


def dmq(*args):
    return run(DMQ[0], *args, *DMQ[1:])


def json_lines(text):
    return [json.loads(line) for line in text.splitlines()]


def registry():
    return SchemaRegistryClient({"url": URLS})


def schema_text(name):
    return (HERE / "schemas" / name).read_text()


def order(number, name):
    return {"id": number, "customer": {"name": name}, "items": ["tea", "ü"], "labels": {"via": "web"}}


def create_validated_topic(topic):
    settings = ["--config", "confluent.value.schema.validation=true", "--config", "schema.validation.mode=payload"]
    dmq("topic", "create", topic, "--partitions", "1", *settings)


class Writer:
    """Writes one record at a time, and raises the broker's error."""

    def __init__(self, topic):
        self.topic = topic
        self.producer = Producer({"bootstrap.servers": BOOTSTRAP, "enable.idempotence": True, "linger.ms": 0})

    def write(self, serializer, value):
        context = SerializationContext(self.topic, MessageField.VALUE, [])
        self.write_bytes(serializer(value, context), context.headers)

    def write_bytes(self, value, headers=()):
        errors = []
        self.producer.produce(self.topic, value, headers=list(headers), on_delivery=lambda error, _: errors.append(error))
        assert self.producer.flush(DEADLINE_S) == 0
        if errors[0]:
            raise KafkaException(errors[0])


def python_write(topic, format, framing, value):
    config = {"schema.id.serializer": header_schema_id_serializer} if framing == "header" else {}
    if format == "protobuf":
        serializer, value = ProtobufSerializer(order_pb2.Order, registry(), config), ParseDict(value, order_pb2.Order())
    elif format == "avro":
        serializer = AvroSerializer(registry(), schema_text("order.avsc"), conf=config)
    else:
        serializer = JSONSerializer(schema_text("order.json"), registry(), conf=config)
    Writer(topic).write(serializer, value)


def python_read(topic, format, count):
    deserializer = {
        "avro": lambda: AvroDeserializer(registry()),
        "protobuf": lambda: ProtobufDeserializer(order_pb2.Order, {}, registry()),
        "json": lambda: JSONDeserializer(None, schema_registry_client=registry()),
    }[format]()
    consumer = Consumer({"bootstrap.servers": BOOTSTRAP, "group.id": topic, "enable.auto.commit": False})
    consumer.assign([TopicPartition(topic, 0, OFFSET_BEGINNING)])
    records = consumer.consume(count, DEADLINE_S)
    consumer.close()
    values = [deserializer(it.value(), SerializationContext(topic, MessageField.VALUE, it.headers())) for it in records]
    return [MessageToDict(value) for value in values] if format == "protobuf" else values


def dmq_read(topic, count):
    return json_lines(dmq("consume", topic, "-n", str(count), "--wait", f"{DEADLINE_S}s"))


@pytest.mark.parametrize("format", FORMATS)
def test_each_language_reads_the_records_of_all_others(format):
    orders = [order(1, "Python"), order(2, "Go"), order(3, "JavaScript")]
    topics = {framing: f"{format}-{framing}" for framing in FRAMINGS}

    def javascript(action, last):
        return run("node", HERE / "peer.js", action, *(it for f in FRAMINGS for it in (format, topics[f], f, last)))

    for framing, topic in topics.items():
        create_validated_topic(topic)
        python_write(topic, format, framing, orders[0])
        run(PROGRAMS / "peer", "write", topic, format, framing, json.dumps(orders[1]))
    javascript("write", json.dumps(orders[2]))

    assert json_lines(javascript("read", "3")) == orders * len(topics)
    for topic in topics.values():
        assert python_read(topic, format, 3) == orders
        assert json_lines(run(PROGRAMS / "peer", "read", topic, format, "3")) == orders
        assert dmq_read(topic, 3) == orders


def test_a_nested_message_after_a_map_is_valid_from_descriptors_and_from_text():
    create_validated_topic("reasons")
    reason = refund_pb2.Refund.Reason
    Writer("reasons").write(ProtobufSerializer(reason, registry()), reason(text="Python"))
    run(PROGRAMS / "peer", "write", "reasons", "protobuf-nested", "prefix", '{"text": "Go"}')
    assert dmq_read("reasons", 2) == [{"text": "Python"}, {"text": "Go"}]


def test_a_serializer_with_a_fixed_id_writes_the_guid_into_the_header():
    create_validated_topic("fixed")
    python_write("fixed", "avro", "prefix", order(1, "Ann"))
    schema_id = registry().get_latest_version("fixed-value").schema_id
    config = {"auto.register.schemas": False, "use.schema.id": schema_id, "schema.id.serializer": header_schema_id_serializer}
    Writer("fixed").write(AvroSerializer(registry(), schema_text("order.avsc"), conf=config), order(2, "Ben"))
    assert python_read("fixed", "avro", 2) == [order(1, "Ann"), order(2, "Ben")]


def test_franz_go():
    run(PROGRAMS / "franz")


def test_the_java_client_of_confluent():
    options = ["-XX:+UseSerialGC", "-XX:TieredStopAtLevel=1", "-cp", PROGRAMS.parent / "java/*"]
    run("java", *options, HERE / "JavaClient.java", URLS)


def test_the_registry_client_of_kafkajs():
    run("node", HERE / "peer.js", "kafkajs")


def test_the_programs_of_the_guide(tmp_path):
    page = (HERE / "../../../../docs/use/schemas.md").read_text()
    addresses = {"localhost:19092": BOOTSTRAP.split(",")[0], "http://localhost:8081": URLS.split(",")[0]}

    def block(language):
        code = re.search(rf"^```{language}\n(.*?)^```$", page, re.MULTILINE | re.DOTALL)[1]
        return re.sub("|".join(addresses), lambda match: addresses[match[0]], code)

    (tmp_path / "order.avsc").write_text(re.search(r"cat > order.avsc <<'EOF'\n(.*?)^EOF$", page, re.M | re.S)[1])
    create_validated_topic("orders")
    run(sys.executable, "-c", block("python"), cwd=tmp_path)
    run("node", "-e", block("js"), cwd=tmp_path)
    # The program is already compiled, and takes both addresses from its arguments.
    guide = subprocess.Popen([PROGRAMS / "guide", *addresses.values()], stdout=subprocess.PIPE, text=True)
    try:
        assert guide.stdout.readline() + guide.stdout.readline() == "order 2: coffee\norder 3: cocoa\n"
    finally:
        guide.kill()


def test_schemas_evolve_while_brokers_are_killed():
    """Each round kills the owner of the registry or the leader of the topic, and adds a field."""
    rounds, per_round = int(os.environ.get("KILLS", 10)) + 1, 200
    create_validated_topic("evolving")
    command = [PROGRAMS / "peer", "read", "evolving", "avro", str(rounds * per_round)]
    output = Path(os.environ["BUILD"]) / "out/evolving.jsonl"
    consumer = subprocess.Popen(command, stdout=output.open("w"))
    writer, schema, written = Writer("evolving"), json.loads(schema_text("order.avsc")), []
    try:
        for round in range(rounds):
            schema["fields"].append({"name": f"added{round}", "type": "int", "default": 0})
            serializer = AvroSerializer(registry(), json.dumps(schema))
            victim = ["evolving", "__schema_registry"][round % 2]
            kill = [HERE / "../../clients/kill-leader.py", victim, "0"]
            killer = subprocess.Popen(kill, stdout=subprocess.PIPE, text=True) if round > 0 else None
            # The first line comes just before the kill, so the registration meets the failover.
            assert killer is None or "before the kill" in killer.stdout.readline()
            for _ in range(per_round):
                value = order(len(written), "Ann") | {f"added{n}": n for n in range(round + 1)}
                writer.write(serializer, value)
                written.append(value)
            assert killer is None or killer.wait(DEADLINE_S) == 0
        assert consumer.wait(DEADLINE_S) == 0
    finally:
        consumer.kill()
    assert json_lines(output.read_text()) == written
    assert registry().get_versions("evolving-value") == list(range(1, rounds + 1))

    schema["fields"].append({"name": "currency", "type": "string"})
    with pytest.raises(SchemaRegistryError, match=r'(?s)Order\.currency.*fix: .*"default"') as refusal:
        writer.write(AvroSerializer(registry(), json.dumps(schema)), value | {"currency": "EUR"})
    assert refusal.value.error_code == 40901

    valid = serializer(value, SerializationContext("evolving", MessageField.VALUE))
    for malformed in [b'{"id": 1}', valid[:8], valid + b"\0", b"\0\x7f\0\0\0" + valid[5:]]:
        with pytest.raises(KafkaException) as refusal:
            writer.write_bytes(malformed)
        assert refusal.value.args[0].code() == KafkaError.INVALID_RECORD
    writer.write_bytes(valid)

    # The console makes this request.
    path = f"/api/v1/topics/evolving/partitions/0/records?offset={len(written)}&format=decoded&maxWaitMs=10000"
    with urllib.request.urlopen(URLS.split(",")[0] + path) as response:
        assert [record["value"] for record in json.load(response)["records"]] == [value]
