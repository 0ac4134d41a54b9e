"""Clusters of three brokers of either system."""

import json
import os
import shutil
import signal
import subprocess
import tempfile
import time
import urllib.request
from pathlib import Path

from counters import Window

SCRIPTS = Path(__file__).resolve().parents[1]
TARGET = SCRIPTS.parents[1] / "target"
DMQ = Path(os.environ.get("DMQ", TARGET / "release/dmq")).resolve()

# The only settings of both systems that are not defaults. Retention must run within a measurement, and
# deleted files must be gone before the next one.
SETTINGS = [
    "default.replication.factor=3",
    "group.initial.rebalance.delay.ms=500",
    "log.retention.check.interval.ms=5000",
    # This is also the interval of one of Kafka's timers, so 0 would cost it CPU time.
    "log.segment.delete.delay.ms=1000",
]


def run(*command, env=None):
    """Returns the standard output of a command that must succeed."""
    command = [str(part) for part in command]
    return subprocess.run(command, env=os.environ | (env or {}), stdout=subprocess.PIPE, text=True, check=True).stdout


def wait_until(what, condition, seconds=300):
    deadline = time.monotonic() + seconds
    while not condition():
        if time.monotonic() > deadline:
            raise TimeoutError(f"waited {seconds} s until {what}")
        # The metrics of a large cluster are not free.
        time.sleep(min(1, 0.1 + (time.monotonic() + seconds - deadline) / 10))


class Cluster:
    """Runs inside a `with` statement, and deletes its data at the end."""

    def __init__(self, name, script):
        self.name, self.script = name, SCRIPTS / script
        self.dir = Path(tempfile.mkdtemp(prefix=f"bench-{name}-"))
        self.env = {}

    def __enter__(self):
        try:
            self.start()
        except BaseException:
            self.__exit__()
            raise
        return self

    def __exit__(self, *_):
        self.control("stop")
        shutil.rmtree(self.dir)

    def control(self, action, *arguments):
        return run(self.script, action, self.dir, *arguments, env=self.env).strip()

    def pids(self):
        return [int(pid) for pid in self.control("pids").split()]

    def settle(self):
        """Gives the cluster up to a minute to finish the work of a measurement."""
        pids = self.pids()
        for _ in range(120):
            window = Window(pids)
            time.sleep(0.5)
            # The removal of a topic can keep the disk busy without using much CPU time.
            if window.close()["serverCores"] < 0.2 and not any(self.dir.glob("*/*-delete")):
                break
        os.sync()

    def evict(self, topic):
        """Removes the segments of a topic from the page cache."""
        os.sync()
        for path in self.dir.glob(f"*/{topic}-*/*.log"):
            with open(path) as file:
                os.posix_fadvise(file.fileno(), 0, 0, os.POSIX_FADV_DONTNEED)


class Kafka(Cluster):
    def __init__(self):
        super().__init__("kafka", "kafka-cluster.sh")
        self.security = self.dir / "tls"
        self.env = {"KAFKA_TLS": str(self.security)}
        self.created = time.monotonic()

    def start(self):
        run(DMQ, "cert", "node", "broker-1", "--cluster-id", "kafka", "--host", "127.0.0.1",
            "--ca", self.security / "ca", "--out", self.security)
        parts = [(self.security / f"broker-1.{kind}").read_text() for kind in ("key", "crt")]
        (self.security / "keystore.pem").write_text("".join(parts))
        self.bootstrap = self.control("start", *SETTINGS)
        self.tls_bootstrap = (self.dir / "bootstrap-tls").read_text().strip()
        self.settle()

    def failover_options(self):
        hook = f"{self.script} hook {self.dir}"
        return ["--bootstrap", self.bootstrap, "--hook", hook]


class Dmq(Cluster):
    def __init__(self, env):
        super().__init__("dmq", "our-cluster.sh")
        self.security = self.dir / "data/security"
        (self.dir / "tier").mkdir()
        settings = [*SETTINGS, f"remote.storage.url={self.dir / 'tier'}"]
        self.env = {"DMQ": str(DMQ), "DMQ_SET": ",".join(settings), "DMQ_FILE_DELETE_DELAY_MS": "0", **env}
        self.restarted = None

    def start(self):
        self.bootstrap = self.tls_bootstrap = self.control("start")
        login = ["--security-directory", self.security] if "SECURE" in self.env else []
        run(DMQ, "--services", self.dir / "services.json", *login, "cluster", "config", "-c", "log.deletion.retention.ms=0")
        self.settle()

    def __exit__(self, *error):
        if self.restarted:
            self.restarted.kill()
            self.restarted.wait()
        super().__exit__(*error)

    def pids(self):
        return super().pids() + ([self.restarted.pid] if self.restarted else [])

    def demotions(self):
        """Returns the log lines of all demotions. No workload has a fault, so each one is wrong."""
        # A recursive search would fail if a broker deleted a partition meanwhile.
        directories = self.dir / "logs", self.dir / "data/logs"
        logs = "".join(log.read_text() for it in directories for log in it.glob("metadata-*.log"))
        if not logs:
            raise LookupError(f"{self.dir} has no logs of metadata nodes")
        return [line for line in logs.splitlines() if "broker.demoted" in line]

    def failover_options(self):
        return ["--ephemeral"]

    def metric(self, services, name):
        """Returns the sum of a metric of all `metadata-services` or `storage-services`."""
        values = []
        for node in json.loads((self.dir / "services.json").read_text())["services"][services]:
            with urllib.request.urlopen(f"{node['url']}/metrics", timeout=60) as response:
                lines = response.read().decode().splitlines()
            values += [float(line.split()[-1]) for line in lines if line.startswith(name)]
        if not values:
            raise LookupError(f"no node reports the metric {name}")
        return sum(values)

    def restart_broker(self):
        """Returns the seconds from the SIGTERM of a broker until all replicas are in sync again."""
        commands = {pid: Path(f"/proc/{pid}/cmdline").read_text().split("\0")[:-1] for pid in self.pids()}
        pid = [pid for pid, command in commands.items() if "broker" in command][-1]
        directory = os.readlink(f"/proc/{pid}/cwd")
        start = time.monotonic()
        os.kill(pid, signal.SIGTERM)
        if self.restarted:
            self.restarted.wait()
        wait_until("the broker has stopped", lambda: not Path(f"/proc/{pid}").exists())
        lagging = lambda: self.metric("metadata-services", "dmq_under_replicated_partitions")
        wait_until("the broker has left the ISR", lagging)
        with open(self.dir / "restarted.log", "a") as log:
            self.restarted = subprocess.Popen(
                commands[pid], cwd=directory, env=os.environ | self.env, stdin=subprocess.PIPE, stdout=log, stderr=log
            )
        wait_until("all replicas are in sync", lambda: not lagging())
        return time.monotonic() - start
