"""Metadata nodes and brokers, and requests to them."""

import collections
import concurrent.futures
import contextlib
import http.client
import json
import os
import re
import shutil
import signal
import threading
import time
import uuid
from urllib.parse import quote

from server import url
from support import NODES, background, read, sh, spawn, until, write

DMQ = os.path.abspath(shutil.which(os.environ.get("DMQ", "target/release/dmq")) or "dmq")
PORT = {1: 9091, 2: 9092, 3: 9093, 4: 9091, 5: 9092, 6: 9093, 101: 8081, 102: 8082, 103: 8083}
WAITS = "waits for its Postgres database"


def dmq(command):
    """Returns the output of a command, which may fail."""
    text = sh(DMQ, *command.split(), check=False)
    write("commands.log", f"$ dmq {command}\n{text}\n", "a")
    return text


def last_error(name):
    lines = read(f"{name}.log").splitlines()
    errors = [it.split(": ", 1)[-1].split(" event=")[0] for it in lines if "ERROR" in it]
    return errors[-1][:500] if errors else "no error"


def call(process, method, path, body=None, timeout=8, headers={}):
    """Returns the status and the body. The status is 0 without a response."""
    path = path if path.startswith("/") else "/api/v1/" + path
    with contextlib.closing(http.client.HTTPConnection("127.0.0.1", PORT[process], timeout)) as connection:
        try:
            connection.request(
                method,
                path,
                None if body is None else json.dumps(body, ensure_ascii=False).encode(),
                {"Content-Type": "application/json", **headers},
            )
            response = connection.getresponse()
            text = response.read().decode()
        except (OSError, http.client.HTTPException):
            return 0, {}
    return response.status, json.loads(text) if text[:1] in ("{", "[") else {"text": text}


def problem_of(node):
    body = call(node, "GET", "raft/status", timeout=2)[1]
    return body.get("problem") or body.get("detail", "")


def write_services(path, nodes, brokers=()):
    place = lambda it: {"id": it, "host": "127.0.0.1", "port": PORT[it]}
    write(
        path,
        json.dumps(
            {
                "clusterId": "dba",
                "raft": {"profile": "remote"},
                "services": {
                    "metadata-services": [place(n) for n in nodes],
                    "storage-services": [{**place(b), "kafkaPort": 19000 + b} for b in brokers],
                },
            }
        ),
    )


def try_url(database, **env):
    """Starts a single node. Returns `ready`, its exit code and error, or why it waits."""
    write_services("single.json", [1])
    write("single.log", "")
    node = spawn(
        "single",
        DMQ,
        "metadata-node",
        "--id",
        1,
        "--services",
        "single.json",
        env={**os.environ, **env, "DMQ_DATABASE": database},
    )
    ended = until(lambda: node.poll() is not None or call(1, "GET", "/readyz")[0] == 200, 10)
    if node.poll() is not None:
        return f"exit {node.returncode}, {last_error('single')}"
    problem = problem_of(1)
    node.terminate()
    node.wait()
    return "ready" if ended else f"not ready: {problem}"


class Cluster:
    """Restarts metadata nodes as the packaged systemd unit does: after 1 s, except for codes 2 and 3."""

    def __init__(self, urls=url, brokers=(), env={}):
        self.urls, self.brokers, self.env = {n: urls(n) for n in NODES}, brokers, env
        self.processes, self.exits, self.lock = {}, collections.defaultdict(list), threading.Lock()
        write_services("services.json", NODES, brokers)
        self.start(*NODES)
        for b in brokers:
            spawn(b, DMQ, "broker", "--id", b, "--set", "log.retention.check.interval.ms=1000")
        assert until(lambda: self.ready(*NODES, *brokers), 40), last_error(1)

    def start(self, *nodes):
        for node in nodes:
            process = self.processes[node] = spawn(
                node,
                DMQ,
                "metadata-node",
                "--id",
                node,
                env={**os.environ, **self.env, "DMQ_DATABASE": self.urls[node]},
            )
            background(lambda node=node, process=process: self.supervise(node, process))

    def supervise(self, node, process):
        code = process.wait()
        if self.processes.get(node) is process:
            self.exits[node].append(code)
        time.sleep(1)
        with self.lock:
            if self.processes.get(node) is process and code not in (0, 2, 3):
                self.start(node)

    def stop(self, *nodes, how=signal.SIGTERM):
        with self.lock:
            processes = [self.processes.pop(node) for node in nodes]
        for process in processes:
            process.send_signal(how)
        for process in processes:
            process.wait(40)

    def restart(self, *nodes):
        self.stop(*nodes)
        self.start(*nodes)

    def exit_codes(self):
        return f"exit codes {dict(sorted(self.exits.items()))}" if self.exits else "no exits"

    def ready(self, *processes):
        return all(call(it, "GET", "/readyz", timeout=2)[0] == 200 for it in processes)

    def leader(self):
        statuses = ((n, call(n, "GET", "raft/status", timeout=2)[1]) for n in NODES)
        return next((n for n, status in statuses if status.get("isLeader") and "problem" not in status), 1)

    def call(self, *args, **options):
        return call(self.leader(), *args, **options)

    def put(self, key, value=1, **options):
        return self.call("PUT", "kv/keys/" + key, {"value": value}, **options)[0] in (200, 201)

    def works(self, seconds=20):
        return until(lambda: self.put("probe"), seconds)

    def watch(self, seconds):
        results = []
        until(lambda: results.append(self.put("probe")), seconds)
        return f"{sum(results)} of {len(results)} writes succeeded"

    def lost(self, keys):
        leader = self.leader()
        statuses = [call(leader, "GET", f"kv/keys/{key}?consistency=linearizable")[0] for key in keys]
        assert set(statuses) <= {200, 404}, set(statuses)
        return statuses.count(404)

    def create(self, topic, configs={}, **options):
        body = {
            "topicName": topic,
            "numPartitions": 1,
            "replicationFactor": len(self.brokers),
            "configs": configs,
        }
        return self.call("POST", "metadata/topics", body, **options)[0]

    def create_any(self):
        """Returns the name of a new topic, or `None` unless it is acknowledged within a second."""
        topic = str(uuid.uuid4())
        return topic if self.create(topic, timeout=1) == 201 else None

    def has(self, topic):
        return self.call("GET", f"metadata/topics/{topic}?consistency=linearizable")[0] == 200

    def produce(self, topic, count=10, **fields):
        status, body = call(
            101, "POST", f"topics/{topic}/records", {"records": [{"value": "x", **fields}] * count}
        )
        return status == 200 and "problem" not in json.dumps(body)

    def count(self, topic):
        status, body = call(101, "GET", f"topics/{topic}/partitions/0/records?offset=earliest")
        return len(body["records"]) if status == 200 else body.get("code", "no response")

    def configure_group(self, group):
        body = {"configs": {"consumer.session.timeout.ms": "50000"}}
        return self.call("PATCH", f"metadata/groups/{quote(group)}/configs", body)[0]

    def status(self):
        text = dmq("cluster status")
        return "status: " + ("healthy" if re.search("^healthy", text, re.M) else "not healthy")

    @contextlib.contextmanager
    def changes(self):
        """Writes ten keys per second. Yields the list of the acknowledged ones."""
        keys, ended = [], threading.Event()

        def work():
            while not ended.wait(0.1):
                if self.put(key := str(uuid.uuid4())):
                    keys.append(key)

        thread = background(work)
        assert until(lambda: len(keys) >= 10)
        yield keys
        ended.set()
        thread.join()

    def fill(self, count=1150, size=60000):
        """By default, writes the 64 MiB of log that cause a Raft snapshot."""
        leader = self.leader()
        with concurrent.futures.ThreadPoolExecutor(4) as pool:
            list(pool.map(lambda _: call(leader, "PUT", "kv/keys/fill", {"value": "x" * size}), range(count)))

    def has_snapshots(self):
        return all(call(n, "GET", "raft/status")[1].get("snapshotIndex") for n in NODES)
