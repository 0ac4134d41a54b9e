"""A cluster that is set up and operated with the commands of docs/operate/production.md."""

import re
import shutil
import subprocess
from pathlib import Path

from host import HERE, Host
from network import Network, run, wait_until

PAGE = HERE.parents[1] / "docs/operate/production.md"
#: The first line of a block that runs on the hosts.
ON_EACH_HOST = re.compile(r"n=1 +# on each host.*")
#: The sections that run under load, as faults.
REPLACE, UPGRADE = "Replace a host", "Upgrade"
#: The sections that the page repeats for a new host.
COPY, INSTALL = "2. Copy the files", "3. Install and start"


def read_page():
    """Returns the blocks below each heading, as [words after the language, commands, output]."""
    sections = {}
    for heading, kind, text in re.findall(r"^#+ ([^\n]+)$|^```([^\n]+)\n(.*?)^```", PAGE.read_text(), re.MULTILINE | re.DOTALL):
        if heading:
            blocks = sections[heading] = []
        elif kind.split()[0] == "sh":
            blocks.append([kind.split()[1:], text, ""])
        elif kind == "text output":
            blocks[-1][2] = text.removeprefix("...\n")
    return sections


class Cluster(Network):
    """The bridge is the machine of the operator. `log` receives the commands and their output."""

    def __init__(self, log):
        super().__init__()
        self.log, self.sections, self.hosts, self.retired = log, read_page(), {}, []
        self.home = self.dir / "operator"
        self.name_servers = self.use_names()

    def set_up(self, package, count, round_trip_ms):
        self.home.mkdir()
        shutil.copy(package, self.home / "dmq.deb")
        run("dpkg-deb", "--extract", package, self.dir / "package")
        path = f"{HERE}/bin:{self.dir}/package/usr/bin:/usr/bin:/bin:/usr/sbin:/sbin"
        self.environment = {"PATH": path, "HOME": self.home, "HOSTS": self.dir}
        # A round trip between two hosts passes the links of both, twice.
        self.hosts = {number: Host(self, number, round_trip_ms / 4000) for number in range(1, count + 1)}
        for section in self.sections:
            if section not in (REPLACE, UPGRADE):
                self.follow(section)
        self.sync()

    def sync(self):
        """Writes the installation to the disks, as Linux would within a minute."""
        run("sync", "--file-system", *(host.disk for host in self.hosts.values()))

    def follow(self, section, only=None):
        """Runs the blocks of a section, for all hosts or only for one."""
        numbers = [only] if only else list(self.hosts)
        for words, commands, output in self.sections[section]:
            commands = commands.replace("{1..3}", f"{only}" if only else f"{{1..{len(self.hosts)}}}")
            if ON_EACH_HOST.match(commands):
                for number in numbers:
                    self.check(self.on_host(number), ON_EACH_HOST.sub(f"n={number}", commands))
            else:
                self.check(["bash", "-c"], commands, output, seconds=120 if "repeat" in words else 0)

    def on_host(self, number):
        return [HERE / "bin/ssh", self.address(number)]

    def execute(self, shell, commands):
        print(f"{run('date', '+%T.%3N').strip()} {shell[-1]}$ {commands.strip()}", file=self.log, flush=True)
        done = subprocess.run([*shell, f"set -euo pipefail\n{commands}"], cwd=self.home, env=self.environment,
                              stdin=subprocess.DEVNULL, capture_output=True, text=True, timeout=900)
        print(f"{done.stderr}{done.stdout}exit code {done.returncode}", file=self.log, flush=True)
        return done

    def check(self, shell, commands, output="", seconds=0):
        """Repeats commands for up to `seconds`, until they succeed and their output ends as expected."""
        done = self.execute(shell, commands)

        def succeeds_now():
            nonlocal done
            done = self.execute(shell, commands)
            return is_expected()

        is_expected = lambda: done.returncode == 0 and done.stdout.endswith(output)
        assert is_expected() or wait_until(succeeds_now, seconds), f"{commands}\nexit code {done.returncode}\n{done.stderr}{done.stdout}"
        return done.stdout

    def shell(self, commands, seconds=0):
        return self.check(["bash", "-c"], commands, seconds=seconds)

    def replace(self, number):
        """Sets up a new host in the place of one that has lost power."""
        self.retired.append(self.hosts[number])
        self.hosts[number] = Host(self, number, self.hosts[number].delay_seconds)
        self.follow(COPY, only=number)
        self.follow(INSTALL, only=number)
        self.follow(REPLACE)
        self.sync()

    def upgrade(self):
        """Installs the same program as a later version of the package."""
        self.shell("""dpkg-deb --raw-extract dmq.deb next
                      sed -i 's/^Version: .*/&+next/' next/DEBIAN/control
                      dpkg-deb --build -Znone next dmq.deb && rm -r next""")
        self.follow(UPGRADE)
        for host in self.hosts.values():
            host.shell("dpkg-query --show dmq | grep +next")
        self.sync()

    def stop(self):
        """Stops all brokers at the same time, and then the metadata nodes. Verifies the files of the brokers."""
        for units in "dmq-broker@*", "dmq-metadata-node@*":
            for option in "--no-block", "":
                for host in self.hosts.values():
                    host.shell(f"sudo systemctl stop {option} '{units}'")
        for host in self.hosts.values():
            host.shell(f"sudo dmq log verify /var/lib/dmq/broker-{100 + host.number}")

    def read_replicas(self):
        """Returns the bytes of the replicas of each partition, including the internal ones."""
        replicas = {}
        for host in self.hosts.values():
            for file in host.disk.glob("dmq/broker-*/*/partition.metadata"):
                segments = sorted(file.parent.glob("*.log"))
                replicas.setdefault(file.parent.name, []).append(b"".join(map(Path.read_bytes, segments)))
        return replicas
