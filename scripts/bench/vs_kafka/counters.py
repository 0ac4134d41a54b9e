"""Reads the CPU time and memory of processes, and the operations of a disk, from Linux."""

import os
import tempfile
import time
from pathlib import Path

TICKS_PER_SECOND = os.sysconf("SC_CLK_TCK")


def task(path):
    """Returns the name and the CPU seconds of a process or thread in /proc."""
    try:
        name, _, rest = (path / "stat").read_text().partition("(")[2].rpartition(")")
    except (FileNotFoundError, ProcessLookupError):
        return "", 0
    user, system = rest.split()[11:13]
    return name, (int(user) + int(system)) / TICKS_PER_SECOND


def memory_mib(pid, field):
    return int(Path(f"/proc/{pid}/status").read_text().partition(f"{field}:")[2].partition("kB")[0]) / 1024


def block_device():
    """Returns the directory in /sys of the disk that holds TMPDIR, or None if there is no such disk."""
    number = os.stat(tempfile.gettempdir()).st_dev
    path = Path(f"/sys/dev/block/{os.major(number)}:{os.minor(number)}").resolve()
    if not path.exists():
        return None
    return path.parent if (path / "partition").exists() else path


class Window:
    """The resources that some processes and the disk use from the creation of this object on."""

    def __init__(self, pids):
        self.pids = pids
        for pid in pids:
            # Resets the peak of the resident size, see proc(5).
            Path(f"/proc/{pid}/clear_refs").write_text("5")
        self.start = self.read()

    def read(self):
        processes = [Path(f"/proc/{pid}") for pid in self.pids]
        threads = [task(thread) for process in processes for thread in process.glob("task/*")]
        counters = {
            "seconds": time.monotonic(),
            "cpu": sum(task(process)[1] for process in processes),
            "compilers": sum(seconds for name, seconds in threads if name.startswith(("C1 Compiler", "C2 Compiler"))),
        }
        if device := block_device():
            stat = [int(field) for field in (device / "stat").read_text().split()]
            counters |= {"read": stat[2] * 512, "writes": stat[4], "written": stat[6] * 512, "flushes": stat[15]}
        return counters

    def close(self):
        used = {name: value - self.start[name] for name, value in self.read().items()}
        seconds = used["seconds"]
        result = {
            "serverCores": used["cpu"] / seconds,
            "compilerShare": used["compilers"] / used["cpu"] if used["cpu"] else 0,
            "largestRssMiB": max(memory_mib(pid, "VmRSS") for pid in self.pids),
            "peakRssMiB": max(memory_mib(pid, "VmHWM") for pid in self.pids),
        }
        if "writes" in used:
            result |= {
                "diskWritesPerSecond": used["writes"] / seconds,
                "diskFlushesPerSecond": used["flushes"] / seconds,
                "diskWrittenMBPerSecond": used["written"] / seconds / 1e6,
                "diskReadMBPerSecond": used["read"] / seconds / 1e6,
            }
        return result


def synced_bandwidth():
    """Returns the MB/s of writing 1 GiB to a new file and syncing it."""
    block = os.urandom(2**20)
    with tempfile.TemporaryFile(buffering=0) as file:
        start = time.monotonic()
        written = sum(file.write(block) for _ in range(1024))
        os.fdatasync(file.fileno())
        return written / 1e6 / (time.monotonic() - start)
