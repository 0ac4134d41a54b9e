"""Runs Kafka's own programs that check a cluster. Writes the results in JUnit's XML format.

usage: programs.py BOOTSTRAP BUILD OUT [NAME...]

BUILD contains the directories with the jars that java.sh downloads.
Without a NAME, all programs run. DMQ is the path of the binary, and DMQ_SERVICES that of the cluster's services.json.
"""

import contextlib
import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from xml.sax.saxutils import quoteattr

BOOTSTRAP, BUILD, OUT = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])
TOOLS = "org.apache.kafka.tools."
STREAMS = "org.apache.kafka.streams.tests."
# Programs that the current release does not publish.
OLDER = {STREAMS + "StreamsEosTest"}
RECORDS = 20_000
TIMEOUT_SECONDS = 120
SMOKE_TEST_SECONDS = 600


def command(java_class, *arguments):
    config = pathlib.Path(__file__).with_name("log4j2.properties")
    jars = "older" if java_class in OLDER else "lib"
    return ["java", "-Xmx512m", "-XX:+UseSerialGC", "-cp", f"{BUILD}/{jars}/*", f"-Dlog4j2.configurationFile={config}", java_class, *map(str, arguments)]


def run(java_class, *arguments, timeout_seconds=TIMEOUT_SECONDS):
    """Runs a program and returns its output. The program must exit with 0."""
    process = subprocess.run(command(java_class, *arguments), capture_output=True, text=True, timeout=timeout_seconds, cwd=OUT)
    assert process.returncode == 0, f"exit status {process.returncode}: {process.stderr[-300:] or process.stdout[-300:]}"
    return process.stdout


@contextlib.contextmanager
def running(name, java_class, *arguments):
    """Runs a program inside a `with` statement, and ends it with SIGTERM. Yields a function that returns its output."""
    log = OUT / f"{name}.log"
    with log.open("w") as out:
        process = subprocess.Popen(command(java_class, *arguments), stdout=out, stderr=out)

    def output():
        assert process.poll() is None and "FATAL" not in log.read_text(), f"{name} has failed: {log.read_text()[-300:]}"
        return log.read_text()

    try:
        yield output
    finally:
        process.terminate()
        try:
            process.wait(TIMEOUT_SECONDS)
        finally:
            process.kill()


def config(name, **settings):
    path = OUT / f"{name}.properties"
    path.write_text("".join(f"{key.replace('_', '.')}={value}\n" for key, value in {"bootstrap_servers": BOOTSTRAP, **settings}.items()))
    return path


def create(topic, partitions=3):
    run(TOOLS + "TopicCommand", "--bootstrap-server", BOOTSTRAP, "--create", "--topic", topic, "--partitions", partitions, "--replication-factor", 3)


def recreate(topics, partitions):
    """Replaces topics that several programs use."""
    run(TOOLS + "TopicCommand", "--bootstrap-server", BOOTSTRAP, "--delete", "--if-exists", "--topic", "|".join(topics))
    for topic in topics:
        dmq("topic", "create", topic, "--partitions", str(partitions))


def events(output, name):
    parsed = [json.loads(line) for line in output.splitlines() if line.startswith("{")]
    return [event for event in parsed if event.get("name") == name]


def produce(topic, count=RECORDS):
    output = run(TOOLS + "VerifiableProducer", "--bootstrap-server", BOOTSTRAP, "--topic", topic, "--max-messages", count, "--acks", -1)
    assert len(events(output, "producer_send_success")) == count, "not every record was acknowledged"
    assert not events(output, "producer_send_error"), "a record was refused"
    [totals] = events(output, "tool_data")
    assert (totals["sent"], totals["acked"]) == (count, count), totals


def verifiable_producer():
    create("verified")
    produce("verified")


def verifiable_consumer(protocol):
    """Two members share three partitions, and one leaves. Together they read all records and commit all offsets."""
    topic = f"consumed-{protocol}"
    create(topic)
    members = []
    try:
        for number in range(2):
            log = OUT / f"{topic}-{number}.log"
            arguments = ["--bootstrap-server", BOOTSTRAP, "--topic", topic, "--group-id", topic, "--reset-policy", "earliest", "--verbose", "--group-protocol", protocol]
            with log.open("w") as out:
                members.append((subprocess.Popen(command(TOOLS + "VerifiableConsumer", *arguments), stdout=out, stderr=out), log))
        assigned = lambda member: [len(event["partitions"]) for event in events(member[1].read_text(), "partitions_assigned")]
        wait_until("both members have had partitions", lambda: all(any(assigned(member)) for member in members))
        produce(topic)
        consumed = lambda: {(record["partition"], record["offset"]) for _, log in members for record in events(log.read_text(), "record_data")}
        wait_until("half of the records", lambda: len(consumed()) > RECORDS / 2)
        leaver = members[0][0]
        leaver.send_signal(signal.SIGTERM)
        leaver.wait(TIMEOUT_SECONDS)
        wait_until("every record", lambda: len(consumed()) == RECORDS)
        wait_until("every offset committed", lambda: committed(members) == RECORDS)
    finally:
        for process, _ in members:
            process.kill()
            process.wait()


def committed(members):
    """Returns the sum of the last committed offsets of all partitions."""
    latest = {}
    for _, log in members:
        for event in events(log.read_text(), "offsets_committed"):
            assert event["success"] or event.get("error"), event
            for offset in event["offsets"] if event["success"] else []:
                partition = offset["partition"]
                latest[partition] = max(latest.get(partition, 0), offset["offset"])
    return sum(latest.values())


def wait_until(description, condition):
    deadline = time.monotonic() + TIMEOUT_SECONDS
    while not condition():
        assert time.monotonic() < deadline, f"timeout: {description}"
        time.sleep(0.05)


def performance(protocol):
    topic = f"performance-{protocol}"
    create(topic)
    output = run(TOOLS + "ProducerPerformance", "--topic", topic, "--num-records", RECORDS, "--record-size", 1000, "--throughput", -1, "--producer-props", f"bootstrap.servers={BOOTSTRAP}", "acks=all", "compression.type=zstd")
    assert f"{RECORDS} records sent" in output, output
    path = config(topic, group_protocol=protocol, group_id=topic)
    output = run(TOOLS + "ConsumerPerformance", "--bootstrap-server", BOOTSTRAP, "--topic", topic, "--messages", RECORDS, "--consumer.config", path, "--hide-header", "--timeout", 30_000)
    consumed = int(output.strip().splitlines()[-1].split(",")[4])
    assert consumed >= RECORDS, output


def end_to_end_latency():
    create("latency", 1)
    output = run(TOOLS + "EndToEndLatency", BOOTSTRAP, "latency", 500, "all", 100)
    assert re.search(r"Avg latency: [0-9.]+ ms", output), output


def broker_api_versions():
    output = run(TOOLS + "BrokerApiVersionsCommand", "--bootstrap-server", BOOTSTRAP)
    assert len(re.findall(r"^127\.0\.0\.1:\d+ \(id: \d+ rack: ", output, re.MULTILINE)) == 3, output
    assert "ConsumerGroupHeartbeat(68): 0 to 1" in output, output
    assert "UNKNOWN" not in output, "an API that this client does not know"


def client_compatibility():
    """Checks the features that the client detects in a broker."""
    create("compatible", 1)
    supports = {
        "offsets-for-times-supported": True,
        "cluster-id-supported": True,
        "expect-record-too-large-exception": False,
        "num-cluster-nodes": 3,
        "create-topics-supported": True,
        "describe-acls-supported": True,
        "describe-configs-supported": True,
        "idempotent-producer-supported": True,
    }
    arguments = [argument for name, value in supports.items() for argument in (f"--{name}", str(value))]
    run(TOOLS + "ClientCompatibilityTest", "--bootstrap-server", BOOTSTRAP, "--topic", "compatible", *arguments)


def streams_smoke_test(protocol, guarantee):
    """Kafka Streams' own test of aggregations, windows and joins. A driver writes the input of a client and
    verifies the results."""
    recreate(["data", "echo", "max", "min", "min-suppressed", "min-raw", "dif", "sum", "sws-raw", "sws-suppressed", "cnt", "avg", "tagg", "fk"], 5)
    # The driver expects all input in one window, and the windows end at midnight UTC.
    seconds_to_midnight = -time.time() % 86_400
    if seconds_to_midnight < SMOKE_TEST_SECONDS:
        time.sleep(seconds_to_midnight)
    name = f"smoke-{protocol}"
    path = config(name, application_id=name, state_dir=OUT / name, processing_guarantee=guarantee, replication_factor=3, group_protocol=protocol)
    with running(name, STREAMS + "StreamsSmokeTest", path, "process"):
        output = run(STREAMS + "StreamsSmokeTest", path, "run", timeout_seconds=SMOKE_TEST_SECONDS)
        (OUT / f"{name}-driver.log").write_text(output)
        assert "ALL-RECORDS-DELIVERED" in output and "SUCCESS" in output and "FAIL" not in output, output[-600:]
        assert protocol == "classic" or streams_group(name)["members"] > 0


def streams_config(name, **settings):
    """Returns the file with the settings of an instance in a streams group. Kafka's programs demand the four limits."""
    limits = {"consumer_max_poll_interval_ms": 60_000, "producer_retries": 2**31 - 1, "producer_request_timeout_ms": 15_000, "producer_max_block_ms": 30_000}
    return config(name, state_dir=OUT / name, group_protocol="streams", **limits, **settings)


def streams_group(group):
    """Returns the state of a streams group, as Kafka's tool prints it. Fails if the group has another type."""
    output = run(TOOLS + "streams.StreamsGroupCommand", "--bootstrap-server", BOOTSTRAP, "--describe", "--state", "--verbose", "--group", group)
    state, epoch, _, members = output.split()[-4:]
    return {"state": state, "epoch": int(epoch), "members": int(members)}


def produce_keys(topic, value, keys=60):
    dmq("produce", topic, "--key-separator", ":", input="".join(f"key{key}:{value}\n" for key in range(keys)))


def count_values(topic, value):
    """Returns the number of keys that have a record with this value."""
    return len({line for line in dmq("consume", topic, "--format", r"%k %s\n").splitlines() if line.endswith(f" {value}")})


def streams_standby_tasks():
    """Two instances count records, and each has standby tasks for the other. One stops, and the counts continue."""
    topics = {"sourceTopic": "standby-source", "sinkTopic1": "standby-memory", "sinkTopic2": "standby-disk"}
    for topic in topics.values():
        create(topic, 6)
    dmq("group", "config", "standby", "--config", "streams.num.standby.replicas=1")
    arguments = ",".join(f"{name}={topic}" for name, topic in topics.items())
    start = lambda name: running(name, STREAMS + "StreamsStandByReplicaTest", streams_config(name, application_id="standby"), arguments)
    members = lambda: run(TOOLS + "streams.StreamsGroupCommand", "--bootstrap-server", BOOTSTRAP, "--describe", "--members", "--group", "standby")

    def count_to(count):
        produce_keys("standby-source", "value")
        wait_until(f"all counts are {count}", lambda: count_values("standby-memory", count) == count_values("standby-disk", count) == 60)

    with start("standby-first") as first:
        with start("standby-second") as second:
            wait_until("both instances have three tasks", lambda: all("ACTIVE_TASKS:3" in output() for output in (first, second)))
            wait_until("both instances have three standby tasks", lambda: len(re.findall(r"STANDBY: ?0:\[\d, ?\d, ?\d\]", members())) == 2)
            count_to(1)
        wait_until("the first instance has all tasks", lambda: first().rstrip().endswith("ACTIVE_TASKS:6 STANDBY_TASKS:0"))
        count_to(2)


def streams_static_members():
    """Two static members restart one after the other. They keep their tasks, and the group keeps its epoch."""
    create("static", 4)

    def start(name):
        path = streams_config(name, group_instance_id=name, input_topic="static", persistent_process_id_store_enabled="true")
        return running(name, STREAMS + "StaticMemberTestClient", path)

    def process(value):
        """Returns the keys that each member processes."""
        keys = lambda: {name: set(re.findall(rf"PROCESSED key=(\w+) value={value}$", output(), re.MULTILINE)) for name, output in outputs.items()}
        produce_keys("static", value)
        wait_until("all records are processed", lambda: len(set().union(*keys().values())) == 60)
        return keys()

    group = lambda: streams_group("StaticMemberTestClient")
    with contextlib.ExitStack() as first, contextlib.ExitStack() as second:
        members = {"static-first": first, "static-second": second}
        outputs = {name: member.enter_context(start(name)) for name, member in members.items()}
        wait_until("both members run", lambda: all("-> RUNNING" in output() for output in outputs.values()))
        wait_until("the group is stable", lambda: group()["state"] == "Stable")
        before, keys = group(), process("before")
        assert before["members"] == 2 and all(keys.values()), (before, keys)
        for name, member in members.items():
            member.close()
            outputs[name] = member.enter_context(start(name))
            assert process(name) == keys, f"tasks have moved during the restart of {name}"
        assert group() == before, "a restart has changed the group"


def streams_without_brokers():
    """An instance copies records, and continues after all brokers were killed."""
    create("streamsResilienceSource")
    create("streamsResilienceSink")

    def copy(value):
        produce_keys("streamsResilienceSource", value)
        wait_until(f"the records {value} the failure are copied", lambda: output() and count_values("streamsResilienceSink", value) == 60)

    with running("resilience", STREAMS + "StreamsBrokerDownResilienceTest", streams_config("resilience")) as output:
        copy("before")
        dmq("drill", "run", "kill-all-brokers", "--data-dir", os.path.dirname(os.environ["DMQ_SERVICES"]))
        copy("after")
        assert streams_group("kafka-streams-resilience")["members"] == 1


def streams_eos_test():
    """Kafka Streams' own test of exactly-once processing. A driver writes the input of two clients, of which
    one is killed twice within a transaction. At the end, a verifier compares the output with the input."""
    recreate(["data", "echo", "min", "sum", "repartition", "max", "cnt"], 5)

    def start(name, action):
        settings = {"processing_guarantee": "exactly_once_v2", "group_protocol": "classic", "session_timeout_ms": 6000}
        path = config(f"eos-{name}", state_dir=OUT / f"eos-{name}", **settings)
        with (OUT / f"eos-{name}.log").open("a") as out:
            return subprocess.Popen(command(STREAMS + "StreamsEosTest", path, action), stdout=out, stderr=out)

    processed = lambda name: (OUT / f"eos-{name}.log").read_text().count(" records from topic")
    processes = {"driver": start("driver", "run")}
    try:
        for name in ["first", "second"]:
            processes[name] = start(name, "process-complex")
            wait_until(f"the {name} client processes records", lambda: processed(name) > 0)
        for _ in range(2):
            processes["second"].kill()
            processes["second"].wait()
            before = processed("first")
            wait_until("the other client continues", lambda: processed("first") > before)
            processes["second"] = start("second", "process-complex")
        for name in ["driver", "second", "first"]:
            processes[name].terminate()
            processes[name].wait(TIMEOUT_SECONDS)
    finally:
        for process in processes.values():
            process.kill()
            process.wait()
    output = run(STREAMS + "StreamsEosTest", OUT / "eos-driver.properties", "verify-complex", timeout_seconds=600)
    assert "ALL-RECORDS-DELIVERED" in output, output[-600:]


def transactional_message_copier():
    """The copiers of three partitions abort transactions at random, and one of them is killed. Each record must have
    one copy, in order."""
    create("originals")
    create("copies")
    produce("originals")

    def start(partition):
        arguments = ["--broker-list", BOOTSTRAP, "--input-topic", "originals", "--input-partition", partition, "--output-topic", "copies"]
        arguments += ["--consumer-group", "copiers", "--transactional-id", f"copier-{partition}", "--transaction-size", 50]
        arguments += ["--transaction-timeout", 10_000, "--enable-random-aborts", "--use-group-metadata"]
        with (OUT / f"copier-{partition}.log").open("a") as out:
            return subprocess.Popen(command(TOOLS + "TransactionalMessageCopier", *arguments), stdout=out, stderr=out)

    copiers = [start(partition) for partition in range(3)]
    try:
        wait_until("the first copier writes transactions", lambda: (OUT / "copier-0.log").read_text().count("ProcessLoop") > 5)
        copiers[0].kill()
        copiers[0].wait()
        copiers[0] = start(0)
        for copier in copiers:
            assert copier.wait(TIMEOUT_SECONDS) == 0, "a copier failed"
    finally:
        for copier in copiers:
            copier.kill()
            copier.wait()
    originals, copies = committed_values("originals"), committed_values("copies")
    assert sum(map(len, originals.values())) == RECORDS, "not every record can be read"
    assert copies == originals, "the copies differ"


def transactional_performance():
    create("transactions")
    arguments = ["--num-records", RECORDS, "--record-size", 100, "--throughput", -1, "--producer-props", f"bootstrap.servers={BOOTSTRAP}"]
    run(TOOLS + "ProducerPerformance", "--topic", "transactions", "--transactional-id", "performance", "--transaction-duration-ms", 100, *arguments)
    assert sum(map(len, committed_values("transactions").values())) == RECORDS, "not every record was committed"


def share_workers():
    """The workers of docs/use/share-groups.md in Java and curl share a group. The Java worker is killed while it holds a
    record. Then a record without an address becomes a dead letter, and one command sends it back."""
    create("emails")
    dmq("group", "config", "mailer", "--config", "share.auto.offset.reset=earliest")
    stall, sent, workers = OUT / "stall", [], []
    output = lambda name: (OUT / f"worker-{name}.log").read_text()
    mailed = lambda name: set(re.findall(r"user\d+", output(name)))
    dead_letters = lambda: json.loads(dmq("group", "dead", "list", "mailer", "-o", "json"))["deadLetters"]

    def send_until(description, condition):
        def attempt():
            sent.append(f"user{len(sent)}")
            dmq("produce", "emails", input=json.dumps({"to": sent[-1]}))
            return condition()

        wait_until(description, attempt)

    try:
        for name, arguments in documented_workers(stall).items():
            with (OUT / f"worker-{name}.log").open("w") as out:
                workers.append(subprocess.Popen(arguments, stdout=out, stderr=out, start_new_session=True))
            send_until(f"the {name} worker receives a record", lambda: mailed(name))
        stall.touch()
        send_until("the Java worker holds a record", lambda: "stalled" in output("java"))
        workers[0].kill()
        wait_until("every mail is sent", lambda: mailed("java") | mailed("curl") == set(sent))
        dmq("produce", "emails", input='{"subject": "hello"}')
        wait_until("a dead letter", dead_letters)
        [letter] = dead_letters()
        assert letter["error"] == "no address", letter
        dmq("group", "dead", "redrive", "mailer", "--execute")
        wait_until("the record is rejected again", lambda: any(other["id"] != letter["id"] for other in dead_letters()))
    finally:
        for worker in workers:
            os.killpg(worker.pid, signal.SIGKILL)
            worker.wait()


def documented_workers(stall):
    """Returns the commands that run the workers of docs/use/share-groups.md. The Java worker stalls if a file exists."""
    page = (pathlib.Path(__file__).parents[4] / "docs/use/share-groups.md").read_text()
    block = lambda label: re.search(rf"\*\*{label}\*\*.*?```.*?\n(.*?)```", page, re.DOTALL)[1]
    broker = json.loads(pathlib.Path(os.environ["DMQ_SERVICES"]).read_text())["services"]["storage-services"][0]
    source = OUT / "Worker.java"
    source.write_text(
        """
        import java.time.Duration;
        import java.util.*;
        import org.apache.kafka.clients.consumer.*;
        import org.apache.kafka.common.serialization.StringDeserializer;

        class Worker {
            public static void main(String[] arguments) throws Exception { %s }

            static void sendMail(String mail) throws InterruptedException {
                if (new java.io.File(System.getProperty("stall")).exists()) {
                    System.out.println("stalled");
                    Thread.sleep(Long.MAX_VALUE);
                }
                System.out.println("mail to " + mail.split("\\"")[3]);
            }
        }
        """
        % block("Java").replace("localhost:19092", BOOTSTRAP)
    )
    return {
        "java": ["java", f"-Dstall={stall}", *command(source)[1:]],
        "curl": ["bash", "-c", block("curl").replace("localhost:8081", f"{broker['host']}:{broker['port']}")],
    }


def dmq(*arguments, input=None):
    """Runs `dmq` with the cluster in DMQ_SERVICES, and returns its output."""
    process = subprocess.run([os.environ["DMQ"], *arguments], input=input, capture_output=True, text=True, timeout=TIMEOUT_SECONDS)
    assert process.returncode == 0, f"dmq {' '.join(arguments)}: {process.stderr[-300:]}"
    return process.stdout


def committed_values(topic):
    """Returns the values that `read_committed` consumers receive, by partition."""
    output = dmq("consume", topic, "--read-committed", "--format", r"%p %s\n")
    values = {}
    for line in output.splitlines():
        partition, value = line.split(" ", 1)
        values.setdefault(partition, []).append(value)
    return values


# Names in the results, and the functions.
PROGRAMS = {
    "VerifiableProducer": verifiable_producer,
    "VerifiableConsumer[classic]": lambda: verifiable_consumer("classic"),
    "VerifiableConsumer[consumer]": lambda: verifiable_consumer("consumer"),
    "ProducerPerformance and ConsumerPerformance[classic]": lambda: performance("classic"),
    "ProducerPerformance and ConsumerPerformance[consumer]": lambda: performance("consumer"),
    "EndToEndLatency": end_to_end_latency,
    "BrokerApiVersionsCommand": broker_api_versions,
    "ClientCompatibilityTest": client_compatibility,
    "StreamsSmokeTest[at_least_once]": lambda: streams_smoke_test("classic", "at_least_once"),
    "StreamsSmokeTest[exactly_once_v2, streams]": lambda: streams_smoke_test("streams", "exactly_once_v2"),
    "StreamsStandByReplicaTest[streams]": streams_standby_tasks,
    "StaticMemberTestClient[streams]": streams_static_members,
    "StreamsBrokerDownResilienceTest[streams]": streams_without_brokers,
    "StreamsEosTest[exactly_once_v2]": streams_eos_test,
    "TransactionalMessageCopier": transactional_message_copier,
    "ProducerPerformance[transactions]": transactional_performance,
    "ShareWorkers[Java and curl]": share_workers,
}


def main():
    cases = []
    for name in sys.argv[4:] or PROGRAMS:
        begun = time.monotonic()
        try:
            PROGRAMS[name]()
            failure = ""
        except Exception as error:  # any error is the result of this program
            failure = f"<failure message={quoteattr(f'{type(error).__name__}: {error}')}/>"
        seconds = time.monotonic() - begun
        cases.append(f"<testcase classname='programs' name={quoteattr(name)} time='{seconds:.3f}'>{failure}</testcase>")
    (OUT / "TEST-programs.xml").write_text(f"<testsuite>{''.join(cases)}</testsuite>")


main()
