"""Three hosts as network namespaces on a bridge, with a cluster of either system. Run under `unshare -m -n`."""

import contextlib
import fcntl
import json
import os
import queue
import socket
import struct
import subprocess
import tempfile
import threading
import time
import urllib.request
from pathlib import Path

HERE = Path(__file__).parent
HOSTS = [1, 2, 3]
CLIENTS = 254
KAFKA_PORT, REST_PORT = 9092, 8081
DMQ, JARS = os.environ["DMQ"], os.environ["KAFKA_JARS"]
JAVA = ["java", "-cp", f"{JARS}/*", f"-Dlog4j2.configurationFile={JARS}/log4j2.properties"]


def run(*command, check=True, **options):
    return subprocess.run([str(part) for part in command], check=check, stdout=subprocess.PIPE, text=True, **options).stdout


def ip(host):
    return f"10.77.0.{host}"


def background(work, *arguments):
    threading.Thread(target=work, args=arguments, daemon=True).start()


def wait_until(condition, seconds):
    """Returns whether the condition became true in time."""
    deadline = time.monotonic() + seconds
    while time.monotonic() < deadline:
        with contextlib.suppress(OSError):
            if condition():
                return True
        time.sleep(0.5)
    return False


def http(url, body=None):
    opener = urllib.request.build_opener(urllib.request.ProxyHandler({}))
    with opener.open(url, body and json.dumps(body).encode(), timeout=60) as response:
        return json.load(response)


class Hosts(contextlib.ExitStack):
    """Change the fields, then call `start`. The data is in memory, so only a fault makes a sync slow."""

    def __init__(self):
        super().__init__()
        self.dir = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="gray-failures-", dir="/dev/shm")))
        self.data = {host: [self.dir / f"data-{host}"] for host in HOSTS}
        self.env = {host: {} for host in HOSTS}
        self.address, self.processes, self.distant = ip, {}, None
        Path("/run/netns").mkdir(exist_ok=True)
        run("mount", "-t", "tmpfs", "hosts", "/run/netns")
        self.ip("link set lo up", "link add lab type bridge", f"addr add {ip(CLIENTS)}/24 dev lab", "link set lab up")

    def ip(self, *commands, host=None):
        run("ip", *(["-n", f"h{host}"] if host else []), "-batch", "-", input="\n".join(commands) + "\n")

    def start(self):
        for host in HOSTS:
            self.ip(f"netns add h{host}")
            if host == self.distant:
                self.add_delayed_link(host, seconds=0.015)
            else:
                self.ip(f"link add name v{host} type veth peer name eth0 netns h{host}")
            self.ip(f"link set v{host} master lab up")
            self.ip("link set lo up", f"addr add {ip(host)}/24 dev eth0", "link set eth0 up", host=host)
        self.bootstrap = ",".join(f"{ip(host)}:{KAFKA_PORT}" for host in HOSTS)
        self.start_servers()

    def add_delayed_link(self, host, seconds):
        """Connects a host through two tap devices, because not every kernel has netem."""
        ends = [os.open("/dev/net/tun", os.O_RDWR) for _ in range(2)]
        for end, name in zip(ends, [f"v{host}", "eth0"]):
            fcntl.ioctl(end, 0x400454CA, struct.pack("16sH", name.encode(), 0x1002))  # TUNSETIFF, IFF_TAP | IFF_NO_PI
        self.ip(f"link set eth0 netns h{host}")

        def receive(source, frames):
            while True:
                frames.put((os.read(source, 65536), time.monotonic() + seconds))

        def deliver(target, frames):
            for frame, due in iter(frames.get, None):
                time.sleep(max(0, due - time.monotonic()))
                with contextlib.suppress(OSError):
                    os.write(target, frame)

        for source, target in ends, ends[::-1]:
            frames = queue.SimpleQueue()
            background(receive, source, frames)
            background(deliver, target, frames)

    def spawn(self, name, command, host=None):
        enter = ["nsenter", f"--net=/run/netns/h{host}", "env", *[f"{k}={v}" for k, v in self.env[host].items()]] if host else []
        with open(self.dir / f"{name}.log", "a") as log:
            process = subprocess.Popen([*enter, *map(str, command)], cwd=self.dir, stdout=log, stderr=log)
        self.processes[name] = process
        self.callback(process.wait)
        self.callback(process.kill)

    def drop(self, host, *matches):
        """Lets a host drop the packets that match these nftables expressions. Without any, it drops none."""
        rules = "".join(f"{match} drop\n" for match in matches)
        table = f"table ip f\ndelete table ip f\ntable ip f {{\nchain in {{\ntype filter hook input priority 0\n{rules}}}\n}}\n"
        run(*(["nsenter", f"--net=/run/netns/h{host}"] if host != CLIENTS else []), "nft", "-f", "-", input=table)

    def add_file_system(self):
        """Returns the mount point of a new ext4 file system."""
        mount, image = self.dir / "disk", self.dir / "disk.img"
        mount.mkdir()
        run("truncate", "-s", "16G", image)
        run("mkfs.ext4", "-q", "-m", 0, "-N", 200_000, "-J", "size=64", image)
        run("mount", "-o", "loop,noinit_itable", image, mount)
        self.callback(run, "umount", "-l", mount)
        return mount

    def use_names(self):
        """Gives the hosts names. Returns the name servers that respond: first one, then the other."""
        servers = [252, 253]
        (self.dir / "resolv.conf").write_text("".join(f"nameserver {ip(server)}\n" for server in servers))
        run("mount", "--bind", self.dir / "resolv.conf", "/etc/resolv.conf")
        self.address = lambda host: f"dmq-{host}.example.com"

        def serve(server):
            port = socket.socket(type=socket.SOCK_DGRAM)
            port.bind((ip(server), 53))
            while True:
                query, client = port.recvfrom(512)
                question = query[12 : query.index(0, 12) + 5]
                is_known = question[1:5] == b"dmq-" and question[-4:-2] == b"\0\1"
                answer = b"\xc0\x0c" + struct.pack(">HHIH", 1, 1, 300, 4) + socket.inet_aton(ip(chr(question[5]))) if is_known else b""
                # The clients have name servers of their own.
                if server in servers or client[0] not in map(ip, HOSTS):
                    port.sendto(query[:2] + struct.pack(">5H", 0x8180, 1, is_known, 0, 0) + question + answer, client)

        for server in servers:
            self.ip(f"addr add {ip(server)}/24 dev lab")
            background(serve, server)
        return servers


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
