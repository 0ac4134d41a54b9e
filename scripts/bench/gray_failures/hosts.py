"""Three hosts with a cluster of either system. The network is that of scripts/hosts."""

import json
import os
import socket
import subprocess
import urllib.request
from pathlib import Path

from network import KAFKA_PORT, REST_PORT, Network, ip, run, wait_until

HERE = Path(__file__).parent
HOSTS = [1, 2, 3]
DMQ, JARS = os.environ["DMQ"], os.environ["KAFKA_JARS"]
JAVA = ["java", "-cp", f"{JARS}/*", f"-Dlog4j2.configurationFile={JARS}/log4j2.properties"]


def http(url, body=None):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(url, body and json.dumps(body).encode(), timeout=60) as response:
        return json.load(response)


class Hosts(Network):
    """Change the fields, then call `start`."""

    def __init__(self):
        super().__init__()
        self.data = {host: [self.dir / f"data-{host}"] for host in HOSTS}
        self.env = {host: {} for host in HOSTS}
        self.processes, self.distant = {}, None

    def start(self):
        for host in HOSTS:
            self.connect(host, delay_seconds=0.015 if host == self.distant else 0)
        self.bootstrap = ",".join(f"{ip(host)}:{KAFKA_PORT}" for host in HOSTS)
        self.start_servers()

    def spawn(self, name, command, host=None):
        enter = ["nsenter", f"--net=/run/netns/h{host}", "env", *[f"{k}={v}" for k, v in self.env[host].items()]] if host else []
        with open(self.dir / f"{name}.log", "a") as log:
            process = subprocess.Popen([*enter, *map(str, command)], cwd=self.dir, stdout=log, stderr=log)
        self.processes[name] = process
        self.callback(process.wait)
        self.callback(process.kill)


class Dmq(Hosts):
    """Each host has a metadata node and a broker, which share its first disk. Host 3 has the controller."""

    def start_servers(self):
        nodes = [{"id": n, "host": "0.0.0.0", "port": 9091, "url": f"http://{self.address(n)}:9091"} for n in HOSTS]
        brokers = [{"id": 100 + n, "host": "0.0.0.0", "port": REST_PORT, "kafkaPort": KAFKA_PORT,
                    "advertisedHost": self.address(n), "rack": f"r{n}"} for n in HOSTS]
        services = {"metadata-services": nodes, "storage-services": brokers}
        (self.dir / "services.json").write_text(json.dumps({"clusterId": "gray", "security": {"mode": "off"}, "services": services}))
        for host in HOSTS:
            self.spawn(f"node-{host}", [DMQ, "metadata-node", "--id", host, "--data-dir", f"{self.data[host][0]}-metadata"], host)
            self.start_broker(host)
        assert wait_until(lambda: all(http(f"http://{ip(host)}:{REST_PORT}/readyz") for host in HOSTS), 120), "no cluster"

    def start_broker(self, host):
        self.spawn(f"broker-{host}", [DMQ, "broker", "--id", 100 + host, "--data-dir", ",".join(map(str, self.data[host]))], host)

    def move_controller(self, host):
        leader = self.get("controller")["controllerId"]
        if leader != host:
            http(f"http://{ip(leader)}:9091/api/v1/raft/transfer-leader", {"nodeId": host})

    def get(self, path):
        return http(f"http://{ip(1)}:9091/api/v1/metadata/{path}")

    def demotions(self):
        """Returns the time, the broker and the evidence of each demotion."""
        entries = self.get("history?kind=BROKER_DEMOTION_CHANGED")
        return sorted((it["time"] / 1000, it["after"]["brokerId"], it["after"]["demotion"]["evidence"])
                      for it in entries if it["after"].get("demotion"))


class Kafka(Hosts):
    """Each host has one process with the roles broker and controller."""

    def start_servers(self):
        for host in HOSTS:
            settings = self.dir / f"{host}.properties"
            settings.write_text("\n".join([
                "process.roles=broker,controller", f"node.id={100 + host}", f"broker.rack=r{host}",
                "controller.quorum.voters=" + ",".join(f"{100 + n}@{self.address(n)}:9091" for n in HOSTS),
                "controller.listener.names=CONTROLLER", f"listeners=PLAINTEXT://:{KAFKA_PORT},CONTROLLER://:9091",
                f"advertised.listeners=PLAINTEXT://{self.address(host)}:{KAFKA_PORT},CONTROLLER://{self.address(host)}:9091",
                "log.dirs=" + ",".join(map(str, self.data[host])), "min.insync.replicas=2",
            ]))
            run(*JAVA, "-XX:TieredStopAtLevel=1", "kafka.tools.StorageTool", "format", "-t", "Z3JheS1mYWlsdXJlcy0wMQ", "-c", settings)
        for host in HOSTS:
            self.start_broker(host)
        assert wait_until(lambda: all(socket.create_connection((ip(host), KAFKA_PORT), 1) for host in HOSTS), 180), "no cluster"

    def start_broker(self, host):
        self.spawn(f"broker-{host}", [*JAVA, "-Xmx1g", "-XX:MaxGCPauseMillis=20", "kafka.Kafka", f"{host}.properties"], host)

    def move_controller(self, host):
        """Kafka cannot transfer that role."""

    def demotions(self):
        return []
