"""Runs Kafka's own programs that check a cluster. Writes the results in JUnit's XML format.

usage: programs.py BOOTSTRAP JARS OUT [NAME...]

Without a NAME, all programs run. DMQ is the path of the binary, and DMQ_SERVICES that of the cluster's services.json.
"""

import json
import os
import pathlib
import re
import signal
import subprocess
import sys
import time
from xml.sax.saxutils import quoteattr

BOOTSTRAP, JARS, OUT = sys.argv[1], sys.argv[2], pathlib.Path(sys.argv[3])
TOOLS = "org.apache.kafka.tools."
RECORDS = 20_000
TIMEOUT_SECONDS = 120


def command(java_class, *arguments):
    config = pathlib.Path(__file__).with_name("log4j2.properties")
    return ["java", "-Xmx512m", "-XX:+UseSerialGC", "-cp", f"{JARS}/*", f"-Dlog4j2.configurationFile={config}", java_class, *map(str, arguments)]


def run(java_class, *arguments, timeout_seconds=TIMEOUT_SECONDS):
    """Runs a program and returns its output. The program must exit with 0."""
    process = subprocess.run(command(java_class, *arguments), capture_output=True, text=True, timeout=timeout_seconds, cwd=OUT)
    assert process.returncode == 0, f"exit status {process.returncode}: {process.stderr[-300:] or process.stdout[-300:]}"
    return process.stdout


def config(name, **settings):
    path = OUT / f"{name}.properties"
    path.write_text("".join(f"{key.replace('_', '.')}={value}\n" for key, value in {"bootstrap_servers": BOOTSTRAP, **settings}.items()))
    return path


def create(topic, partitions=3):
    run(TOOLS + "TopicCommand", "--bootstrap-server", BOOTSTRAP, "--create", "--topic", topic, "--partitions", partitions, "--replication-factor", 3)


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


def streams_smoke_test(protocol):
    """Kafka Streams' own test of aggregations, windows and joins with at-least-once delivery. A driver
    writes the input of a client and verifies the results."""
    streams = "org.apache.kafka.streams.tests.StreamsSmokeTest"
    for topic in ["data", "echo", "max", "min", "min-suppressed", "min-raw", "dif", "sum", "sws-raw", "sws-suppressed", "cnt", "avg", "tagg", "fk"]:
        create(topic, 5)
    path = config("streams", application_id="SmokeTest", state_dir=OUT / "streams", processing_guarantee="at_least_once", replication_factor=3, group_protocol=protocol)
    log = OUT / "streams-client.log"
    with log.open("w") as out:
        client = subprocess.Popen(command(streams, path, "process"), stdout=out, stderr=out)
    try:
        output = run(streams, path, "run", timeout_seconds=600)
        assert "ALL-RECORDS-DELIVERED" in output and "SUCCESS" in output and "FAIL" not in output, output[-600:]
    finally:
        client.terminate()
        client.wait(TIMEOUT_SECONDS)


def streams_eos_test():
    """Kafka Streams' own test of exactly-once processing. A driver writes the input of two clients, of which
    one is killed twice within a transaction. At the end, a verifier compares the output with the input."""
    topics = ["data", "echo", "min", "sum", "repartition", "max", "cnt"]
    run(TOOLS + "TopicCommand", "--bootstrap-server", BOOTSTRAP, "--delete", "--if-exists", "--topic", "|".join(topics))
    for topic in topics:
        create(topic, 5)

    def start(name, action):
        settings = {"processing_guarantee": "exactly_once_v2", "group_protocol": "classic", "session_timeout_ms": 6000}
        path = config(f"eos-{name}", state_dir=OUT / f"eos-{name}", **settings)
        with (OUT / f"eos-{name}.log").open("a") as out:
            return subprocess.Popen(command("org.apache.kafka.streams.tests.StreamsEosTest", path, action), stdout=out, stderr=out)

    processed = lambda name: (OUT / f"eos-{name}.log").read_text().count(" records from topic")
    running = {"driver": start("driver", "run")}
    try:
        for name in ["first", "second"]:
            running[name] = start(name, "process-complex")
            wait_until(f"the {name} client processes records", lambda: processed(name) > 0)
        for _ in range(2):
            running["second"].kill()
            running["second"].wait()
            before = processed("first")
            wait_until("the other client continues", lambda: processed("first") > before)
            running["second"] = start("second", "process-complex")
        for name in ["driver", "second", "first"]:
            running[name].terminate()
            running[name].wait(TIMEOUT_SECONDS)
    finally:
        for process in running.values():
            process.kill()
            process.wait()
    output = run("org.apache.kafka.streams.tests.StreamsEosTest", OUT / "eos-driver.properties", "verify-complex", timeout_seconds=600)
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
    "StreamsSmokeTest[at_least_once]": lambda: streams_smoke_test("classic"),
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
