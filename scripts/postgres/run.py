#!/usr/bin/env python3
"""Tests DistributedMQ on Postgres as people run it.

Needs root, the Postgres server programs, PgBouncer, iproute2 and OpenSSL. Each situation has its own
network and process namespaces, and prints lines that begin with `ok:` or `FAULT:`. `ERROR:` means
that it could not be completed.

variables:
  DMQ             the program (default: target/release/dmq)
  PGBIN           the programs of Postgres, which all users may run (default: Debian's)
  FAULTS, SEED    the faults of `random_faults` (default: 200, with a random seed)
  CHANGES         the changes of `growth_*` (default: 1000000; sizes level off after 300000)
  OUTAGE_SECONDS  the length of `long_outage` (default: 600)
"""

import argparse
import concurrent.futures
import glob
import importlib
import os
import shutil
import subprocess
import sys
import tempfile
import textwrap
import traceback

sys.dont_write_bytecode = True

from cluster import DMQ
from support import SITUATIONS, sh

MODULES = ["outages", "failovers", "connections", "administration", "random_faults", "growth"]
# These load the whole machine, so they run alone.
HEAVY = ["random_faults", "growth_on_postgres", "growth_on_sqlite"]


def run_inside(name):
    try:
        sh("ip", "link", "set", "lo", "up")
        SITUATIONS[name]()
    except Exception:
        print(f"ERROR: {name}: {traceback.format_exc()}", flush=True)
        os._exit(1)
    os._exit(0)  # ends all processes of the namespace


def passes(name, logs):
    unshare = "unshare --net --ipc --pid --mount-proc --kill-child".split()
    with tempfile.TemporaryDirectory(prefix="dmq-postgres-", dir="/dev/shm") as directory:
        os.chmod(directory, 0o755)
        done = subprocess.run(
            [*unshare, sys.executable, os.path.abspath(__file__), "--inside", name],
            cwd=directory,
            env={"DMQ_MIN_FREE_BYTES": "100000000", **os.environ, "DMQ": DMQ},
            stdout=subprocess.PIPE,
            text=True,
        )
        if logs:
            os.makedirs(f"{logs}/{name}", exist_ok=True)
            for file in glob.glob(directory + "/*.log"):
                shutil.copy(file, f"{logs}/{name}")
    print(done.stdout, end="", flush=True)
    return done.returncode == 0 and {line.split(":")[0] for line in done.stdout.splitlines()} == {"ok"}


def main():
    for module in MODULES:
        importlib.import_module(module)
    if sys.argv[1:2] == ["--inside"]:
        run_inside(sys.argv[2])
    groups = {
        "all": list(SITUATIONS),
        "short": [it for it in SITUATIONS if it not in [*HEAVY, "long_outage"]],
    }
    parser = argparse.ArgumentParser(
        description=__doc__,
        epilog=textwrap.fill("situations: " + " ".join(SITUATIONS), 100),
        formatter_class=argparse.RawDescriptionHelpFormatter,
    )
    parser.add_argument(
        "names",
        nargs="+",
        metavar="NAME",
        choices=[*groups, *SITUATIONS],
        help="a situation, `all`, or `short` for those that take about a minute at most",
    )
    parser.add_argument("--jobs", type=int, default=1, help="number of situations that run at the same time")
    parser.add_argument("--logs", metavar="DIR", help="keep the logs in this directory")
    args = parser.parse_args()
    names = [name for it in args.names for name in groups.get(it, [it])]
    light = [it for it in names if it not in HEAVY]
    with concurrent.futures.ThreadPoolExecutor(args.jobs) as pool:
        results = list(pool.map(lambda it: (it, passes(it, args.logs)), light))
    results += [(it, passes(it, args.logs)) for it in names if it in HEAVY]
    if failed := [name for name, has_passed in results if not has_passed]:
        sys.exit(f"{len(failed)} of {len(results)} situations failed: {' '.join(failed)}")
    print(f"{len(results)} situations passed")


if __name__ == "__main__":
    main()
