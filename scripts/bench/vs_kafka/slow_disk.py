"""Makes the disk as slow as a standard cloud volume: 1 ms more per sync, and 3,000 writes/s per process."""

import contextlib
from pathlib import Path

from clusters import TARGET, run
from counters import block_device

WRITES_PER_SECOND = 3000
CGROUPS = Path("/sys/fs/cgroup")


def environment():
    """Returns the variables that delay syncs. Kafka needs none, because its writes do not wait for syncs."""
    library = TARGET / "slow-sync.so"
    run("cc", "-std=gnu23", "-shared", "-fPIC", "-O2", "-o", library, Path(__file__).with_name("slow_sync.c"))
    return {"LD_PRELOAD": str(library)}


@contextlib.contextmanager
def limited_writes(pids):
    """Puts each process into a cgroup of its own. Needs root. Version 1 does not limit the kernel's write-back."""
    if not (device := block_device()):
        raise OSError("TMPDIR is not on a block device, so its writes cannot be limited")
    number = (device / "dev").read_text().strip()
    if (CGROUPS / "blkio").exists():
        controller, file, limit = "blkio", "blkio.throttle.write_iops_device", f"{number} {WRITES_PER_SECOND}"
    else:
        controller, file, limit = "", "io.max", f"{number} wiops={WRITES_PER_SECOND}"
    root = CGROUPS / controller
    with contextlib.ExitStack() as undo:
        for pid in pids:
            memberships = dict(line.split(":", 2)[1:] for line in Path(f"/proc/{pid}/cgroup").read_text().splitlines())
            group = root / f"dmq-bench-{pid}"
            group.mkdir()
            undo.callback(group.rmdir)
            (group / file).write_text(limit)
            (group / "cgroup.procs").write_text(str(pid))
            undo.callback((root / memberships[controller].lstrip("/") / "cgroup.procs").write_text, str(pid))
        yield
