"""Hosts as network namespaces on a bridge, and their faults. Run under `unshare -m -n`.

The gray failures in scripts/bench use this module, too.
"""

import contextlib
import os
import signal
import socket
import struct
import subprocess
import sys
import tempfile
import threading
import time
from pathlib import Path

#: The number of the bridge, on which the clients run.
CLIENTS = 254
KAFKA_PORT, REST_PORT = 9092, 8081


def run(*command, check=True, **options):
    return subprocess.run([str(part) for part in command], check=check, stdout=subprocess.PIPE, text=True, **options).stdout


def ip(host):
    return f"10.77.0.{host}"


def mac(host):
    return f"02:00:00:00:00:{host:02x}"


def mount_image(mount):
    run("mount", "-o", "loop,noinit_itable", f"{mount}.img", mount)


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


@contextlib.contextmanager
def starved(pid, period):
    """Lets a process run for only a tenth of each period, in seconds."""
    ended = threading.Event()

    def work():
        while not ended.wait(period * 0.1):
            os.kill(pid, signal.SIGSTOP)
            time.sleep(period * 0.9)
            os.kill(pid, signal.SIGCONT)

    background(work)
    try:
        yield
    finally:
        ended.set()


class Network(contextlib.ExitStack):
    """The files of the hosts are in memory, so only a fault makes a sync slow."""

    def __init__(self):
        super().__init__()
        self.dir = Path(self.enter_context(tempfile.TemporaryDirectory(prefix="dmq-hosts-", dir="/dev/shm")))
        #: For each host, the process that delays its packets, or None.
        self.links = {}
        self.address = ip
        Path("/run/netns").mkdir(exist_ok=True)
        run("mount", "-t", "tmpfs", "hosts", "/run/netns")
        # Without an address of its own, the bridge would change it whenever a host comes or goes.
        self.ip("link set lo up", f"link add lab address {mac(CLIENTS)} type bridge", f"addr add {ip(CLIENTS)}/24 dev lab", "link set lab up")
        self.callback(lambda: [self.disconnect(host) for host in list(self.links)])

    def ip(self, *commands, host=None):
        run("ip", *(["-n", f"h{host}"] if host else []), "-batch", "-", input="\n".join(commands) + "\n")

    def connect(self, host, delay_seconds=0):
        """Creates the namespace of a host, and its link, which delays packets in both directions."""
        self.ip(f"netns add h{host}")
        if delay_seconds:
            command = [sys.executable, Path(__file__).with_name("delay.py"), f"v{host}", "eth0", str(delay_seconds)]
            self.links[host] = subprocess.Popen(command, stdin=subprocess.PIPE, stdout=subprocess.PIPE)
            assert self.links[host].stdout.readline(), "no tap devices"
            self.ip(f"link set eth0 netns h{host}")
        else:
            self.links[host] = None
            self.ip(f"link add name v{host} type veth peer name eth0 netns h{host}")
        self.ip(f"link set v{host} master lab up")
        self.ip("link set lo up", f"addr add {ip(host)}/24 dev eth0", f"link set eth0 address {mac(host)} up", host=host)

    def disconnect(self, host):
        """Removes the link and the namespace of a host, which forgets its connections."""
        if process := self.links.pop(host):
            process.communicate()
        else:
            self.ip(f"link del v{host}")
        self.ip(f"netns del h{host}")

    def drop(self, host, *matches):
        """Lets a host drop the packets that match these nftables expressions. Without any, it drops none."""
        rules = "".join(f"{match} drop\n" for match in matches)
        table = f"table ip f\ndelete table ip f\ntable ip f {{\nchain in {{\ntype filter hook input priority 0\n{rules}}}\n}}\n"
        run(*(["nsenter", f"--net=/run/netns/h{host}"] if host != CLIENTS else []), "nft", "-f", "-", input=table)

    def add_file_system(self, name="disk"):
        """Returns the mount point of a new ext4 file system."""
        mount = self.dir / name
        mount.mkdir()
        run("truncate", "-s", "16G", f"{mount}.img")
        run("mkfs.ext4", "-q", "-m", 0, "-N", 200_000, "-J", "size=64", f"{mount}.img")
        mount_image(mount)
        self.callback(run, "umount", "-l", mount, check=False, stderr=subprocess.DEVNULL)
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
                if server in servers or client[0] not in map(ip, self.links):
                    port.sendto(query[:2] + struct.pack(">5H", 0x8180, 1, is_known, 0, 0) + question + answer, client)

        for server in servers:
            self.ip(f"addr add {ip(server)}/24 dev lab")
            background(serve, server)
        return servers
