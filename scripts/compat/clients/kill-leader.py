#!/usr/bin/env python3
"""Kills the leader of a partition with SIGKILL and waits for a new one. Then it restarts the killed
broker and waits until it is in sync. Prints each step with its time.

usage: CLUSTER_DIR=DIR kill-leader.py TOPIC PARTITION      DIR: the directory with cluster.json of `dmq up`
"""

import json
import os
import socket
import sys
import time
import urllib.error
import urllib.request

DEADLINE_S = 60
directory, topic, partition = os.environ["CLUSTER_DIR"], sys.argv[1], int(sys.argv[2])
begun = time.monotonic()


def members():
    with open(os.path.join(directory, "cluster.json")) as file:
        return json.load(file)["members"]


def replicas():
    """Returns the leader and the ISR from the first metadata node that responds."""
    for member in members():
        if member["role"] != "metadata":
            continue
        try:
            with urllib.request.urlopen(f"{member['url']}/api/v1/metadata/topics/{topic}", timeout=5) as response:
                partitions = json.load(response)["partitions"]
                state = next(state for state in partitions if state["id"] == partition)
                return state["leader"], state["isr"]
        except (urllib.error.URLError, TimeoutError):
            continue
    return None, []


def wait_until(description, condition):
    while True:
        leader, isr = replicas()
        if condition(leader, isr):
            print(f"{time.monotonic() - begun:.3f} s: {description}: leader {leader}, in sync {isr}", flush=True)
            return leader, isr
        if time.monotonic() - begun > DEADLINE_S:
            sys.exit(f"timeout after {DEADLINE_S} s: {description}; leader {leader}, in sync {isr}")
        time.sleep(0.02)


def request(line):
    """Sends a request to `dmq up`, which restarts processes that were killed in another way."""
    with socket.socket(socket.AF_UNIX) as connection:
        connection.connect(os.path.join(directory, "cluster.sock"))
        connection.sendall(f"{line}\n".encode())
        response = connection.makefile().read().strip()
    if not response.startswith("ok "):
        sys.exit(f"{line}: {response}")


def has_exited(name):
    return all(member["pid"] is None for member in members() if member["name"] == name)


killed, in_sync = wait_until("before the kill", lambda leader, isr: leader and len(isr) > 1)
process = next(member for member in members() if member["role"] == "broker" and member["id"] == killed)
request(f"stop {process['name']} SIGKILL")
wait_until("another broker leads", lambda leader, _: leader and leader != killed)
wait_until("`dmq up` has noticed the exit", lambda _, __: has_exited(process["name"]))
request(f"start {process['name']}")
wait_until("the killed broker is in sync", lambda _, isr: len(isr) >= len(in_sync))
