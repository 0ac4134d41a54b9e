"""A host: a copy of this machine's Debian that runs systemd, on a disk that can lose power."""

import contextlib
import fcntl
import os
import signal
import struct
import subprocess
import uuid
from pathlib import Path

from network import mount_image, run, wait_until

HERE = Path(__file__).parent
EXT4_IOC_SHUTDOWN, WITHOUT_JOURNAL_FLUSH = 0x8004587D, 2

#: Leaves only the journal, Postgres and a user who may run sudo. Without lists, apt downloads nothing.
PREPARE = """
rm -rf /{etc,lib}/systemd/system/*.{wants,requires} /etc/postgresql/* /var/lib/postgresql/*
rm -rf /lib/systemd/system-generators/systemd-* /etc/dmq /etc/{resolv.conf,hosts,hostname,machine-id,fstab}
mkdir -p /lib/systemd/system/sysinit.target.wants /var/lib/dmq /var/log/journal
ln -s ../systemd-{journald,journal-flush,tmpfiles-setup}.service /lib/systemd/system/sysinit.target.wants
# New directories hide the state of an installation that runs on this machine in the meantime.
rm -rf /var/lib/{apt/lists,dpkg/updates} && mkdir /var/lib/{apt/lists,dpkg/updates} && touch /var/lib/dpkg/status
useradd --create-home --shell /bin/bash deploy
echo 'deploy ALL=(ALL) NOPASSWD: ALL' >/etc/sudoers.d/deploy
echo '127.0.0.1 localhost' >/etc/hosts
"""
#: The package postgresql is already installed, so apt would not do this.
CREATE_POSTGRES = """
sudo pg_createcluster "$(ls /usr/lib/postgresql | sort -n | tail -1)" main
sudo systemctl add-wants --quiet multi-user.target postgresql
sudo systemctl start postgresql
"""


def own_cgroup():
    mount = run("findmnt", "--types", "cgroup2", "--first-only", "--noheadings", "--output", "TARGET").strip()
    return Path(mount + Path("/proc/self/cgroup").read_text().rpartition("0::")[2].strip())


class Host:
    """Starts with a new disk. The file NAME.pid in the directory of the network names its systemd."""

    def __init__(self, network, number, delay_seconds):
        self.network, self.number, self.delay_seconds = network, number, delay_seconds
        self.name, self.init, machine = network.address(number), None, uuid.uuid4().hex
        self.disk = network.add_file_system(f"disk-{machine}")
        self.root, self.cgroup = network.dir / f"root-{machine}", own_cgroup() / f"dmq-host-{machine}"
        # The journal is not on the disk, so that it has the last lines before a power cut.
        self.journal = network.dir / f"journal-{machine}"
        for directory in self.root, self.journal, self.disk / "changes", self.disk / "work", self.disk / "dmq":
            directory.mkdir()
        network.callback(self.remove)
        self.mount_root()
        run("chroot", self.root, "bash", "-euc", PREPARE)
        for name, text in ("hostname", self.name), ("machine-id", machine), ("resolv.conf", Path("/etc/resolv.conf").read_text()):
            (self.root / "etc" / name).write_text(text + "\n")
        run("umount", self.root)
        self.boot()
        self.shell(CREATE_POSTGRES)

    def mount_root(self):
        run("mount", "-t", "overlay", "-o", f"lowerdir=/,upperdir={self.disk}/changes,workdir={self.disk}/work", "root", self.root)

    def boot(self):
        self.mount_root()
        run("mount", "--bind", self.disk / "dmq", self.root / "var/lib/dmq")
        run("mount", "--bind", self.journal, self.root / "var/log/journal")
        self.network.connect(self.number, self.delay_seconds)
        self.cgroup.mkdir()
        self.parent = subprocess.Popen(
            ["sh", "-c", 'echo $$ >"$0/cgroup.procs" && exec "$@"', self.cgroup,
             "setpriv", "--pdeathsig", "KILL", "nsenter", f"--net=/run/netns/h{self.number}",
             "unshare", "--mount", "--uts", "--ipc", "--pid", "--cgroup", "--kill-child", HERE / "boot.sh", self.root],
            stdin=subprocess.DEVNULL, stderr=self.network.log, start_new_session=True)
        children = lambda: run("pgrep", "--parent", self.parent.pid, check=False)
        assert wait_until(children, 30), f"{self.name} does not start"
        self.init = int(children())
        (self.network.dir / f"{self.name}.pid").write_text(str(self.init))
        assert wait_until(Path(f"/proc/{self.init}/root/run/systemd/private").exists, 60), f"no systemd on {self.name}"

    def shell(self, script):
        """Runs commands as a user who has logged in."""
        return run(HERE / "bin/ssh", self.name, f"set -euo pipefail\n{script}", stdin=subprocess.DEVNULL,
                   stderr=self.network.log, env=os.environ | {"HOSTS": self.network.dir}, timeout=600)

    def broker_pid(self):
        return int((self.cgroup / f"system.slice/system-dmq\\x2dbroker.slice/dmq-broker@{100 + self.number}.service/cgroup.procs").read_text())

    def read_journal(self):
        return run("journalctl", "--directory", self.journal, "--output", "short-precise", "--no-hostname")

    def stop_disk(self):
        """Discards all data that is not synced, and fails all further writes."""
        directory = os.open(self.disk, os.O_RDONLY)
        fcntl.ioctl(directory, EXT4_IOC_SHUTDOWN, struct.pack("I", WITHOUT_JOURNAL_FLUSH))
        os.close(directory)

    def kill(self):
        with contextlib.suppress(ProcessLookupError):
            os.kill(self.init, signal.SIGKILL)

    def remove(self):
        """Ends all processes, and leaves only the disk and the journal."""
        if self.init:
            self.kill()
            self.parent.wait()
            self.init = None
            self.network.disconnect(self.number)
        for directory, *_ in self.cgroup.walk(top_down=False):
            directory.rmdir()
        if self.root.is_mount():
            run("umount", "--recursive", self.root)


def cut_power(hosts):
    """The hosts fall silent without closing a connection, and lose all data that is not synced."""
    hosts[0].network.ip(*(f"link set v{host.number} down" for host in hosts))
    for host in hosts:
        host.stop_disk()
        host.kill()
    for host in hosts:
        host.remove()
        run("umount", host.disk)
        # The page cache is only gone when no namespace has the file system anymore.
        assert wait_until(lambda: not run("losetup", "--associated", f"{host.disk}.img"), 60), "the disk is still in use"
        mount_image(host.disk)
