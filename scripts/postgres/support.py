"""Verdicts, processes, waits and packet loss."""

import subprocess
import sys
import threading
import time

NODES, BROKERS = [1, 2, 3], [101, 102, 103]
SITUATIONS = {}


def situation(function):
    SITUATIONS[function.__name__] = function
    return function


def judge(is_good, text):
    print(f"{'ok' if is_good else 'FAULT'}: {sys.argv[-1]}: " + " ".join(text.split()), flush=True)


def sh(*args, check=True, **options):
    done = subprocess.run(
        list(map(str, args)),
        stdout=subprocess.PIPE,
        stderr=subprocess.STDOUT,
        text=True,
        timeout=120,
        **options,
    )
    assert not check or done.returncode == 0, f"{args}: {done.stdout}"
    return done.stdout.strip()


def spawn(name, *args, **options):
    with open(f"{name}.log", "ab") as file:
        return subprocess.Popen(list(map(str, args)), stdout=file, stderr=file, **options)


def read(path):
    with open(path, errors="replace") as file:
        return file.read()


def write(path, text, mode="w"):
    with open(path, mode) as file:
        file.write(text)


def until(check, seconds=30):
    end = time.monotonic() + seconds
    while not (result := check()) and time.monotonic() < end:
        time.sleep(0.2)
    return result


def seconds_until(check, seconds=30):
    """Returns the time until the check has passed, or infinity."""
    began = time.monotonic()
    return time.monotonic() - began if until(check, seconds) else float("inf")


def background(work):
    thread = threading.Thread(target=work, daemon=True)
    thread.start()
    return thread


def drop_packets(*matches):
    """Loses matching packets after they were sent. Without arguments, ends the loss."""
    if not matches:
        return sh(*"tc qdisc del dev lo ingress".split())
    sh(*"ip link add sink type veth peer name sink2".split(), check=False)  # stays down
    sh(*"tc qdisc add dev lo ingress".split(), check=False)
    action = "action mirred egress redirect dev sink"
    for match in matches:
        sh(*f"tc filter add dev lo ingress protocol ip u32 match ip {match} {action}".split())
