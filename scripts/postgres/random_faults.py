"""Random faults of a primary with a synchronous standby, under writes."""

import os
import random
import shutil
import signal
import threading
import time
import uuid

from cluster import Cluster, call, problem_of
from server import Postgres, url_with_standby
from support import NODES, background, drop_packets, judge, situation, until, write


class ReplicatedPostgres:
    """Two servers that swap their roles. Neither acknowledges a commit alone."""

    def __init__(self):
        self.primary = Postgres(settings="wal_keep_size=256MB\nwal_retrieve_retry_interval=100ms\n")
        self.primary.set("synchronous_standby_names", "walreceiver")
        self.standby = Postgres("standby", 5433, standby_of=self.primary)
        self.primary.wait_for_standby()

    def crash(self, seconds):
        self.primary.stop(signal.SIGQUIT)
        time.sleep(seconds)
        self.primary.start()

    def crash_standby(self, seconds):
        self.standby.stop(signal.SIGQUIT)
        time.sleep(seconds)
        self.standby.start()

    def hang(self, seconds):
        self.primary.signal_all(signal.SIGSTOP)
        time.sleep(seconds)
        self.primary.signal_all(signal.SIGCONT)

    def lose_responses(self, seconds):
        drop_packets("src 127.0.0.8/29")
        time.sleep(seconds)
        drop_packets()

    def terminate(self, seconds):
        until(self.primary.interrupt_nodes, seconds)

    def cancel(self, seconds):
        until(lambda: self.primary.interrupt_nodes("cancel"), seconds)

    def wait(self, seconds):
        time.sleep(seconds)

    def inject(self, fault, seconds, cuts_off_standby, fails_over):
        if cuts_off_standby:
            self.primary.cut_off_standby(after=0)
        fault(seconds)
        if cuts_off_standby:
            time.sleep(0.5)  # lets the nodes reconnect, and find commits that the standby lacks
        if fails_over:
            self.primary.stop(signal.SIGQUIT)
            assert self.standby.sql("SELECT pg_promote()") == "t"
        if cuts_off_standby:
            drop_packets()
        if fails_over:
            old, self.primary = self.primary, self.standby
            shutil.rmtree(old.data)
            self.standby = Postgres(old.name, old.port, standby_of=self.primary)
        self.primary.wait_for_standby()


class Writers:
    """Clients that take locks with new names. The revision of a lock is its fencing token."""

    def __init__(self, cluster):
        self.cluster, self.tokens, self.regressions, self.highest = cluster, {}, [], 0
        self.ended, self.lock = threading.Event(), threading.Lock()
        self.threads = [background(self.write) for _ in range(3)]

    def write(self):
        while not self.ended.wait(0.03):
            key, before = str(uuid.uuid4()), self.highest
            status, body = self.cluster.call("PUT", f"kv/keys/{key}", {"value": 1, "ifRevision": 0})
            if status in (200, 201):
                with self.lock:
                    token = self.tokens[key] = body["revision"]
                    self.highest = max(self.highest, token)
                if token <= before:
                    self.regressions.append((before, token))

    def stop(self):
        assert all(thread.is_alive() for thread in self.threads)
        self.ended.set()
        for thread in self.threads:
            thread.join()


def stored_tokens(node):
    tokens, after = {}, ""
    while after is not None:
        status, page = call(node, "GET", f"kv/keys?consistency=linearizable&after={after}")
        assert status == 200, page
        tokens.update((it["key"], it["revision"]) for it in page["keys"])
        after = page.get("next")
    return tokens


@situation
def random_faults():
    seed, count = int(os.environ.get("SEED", random.randrange(10**6))), int(os.environ.get("FAULTS", 200))
    random.seed(seed)
    pair, cluster = ReplicatedPostgres(), Cluster(url_with_standby, [101])
    writers, topics, failovers = Writers(cluster), [], 0
    faults = [
        (it, False)
        for it in [
            pair.crash,
            pair.crash_standby,
            pair.hang,
            pair.lose_responses,
            pair.terminate,
            pair.cancel,
        ]
    ]
    faults += [(it, True) for it in [pair.wait, pair.crash, pair.terminate, pair.cancel]]
    for number in range(count):
        (fault, cuts_off), seconds = random.choice(faults), random.choice([0.1, 0.3, 0.5, 1, 3])
        fails_over = random.random() < (0.6 if cuts_off else 0.15)
        failovers += fails_over
        text = f"SEED={seed}, fault {number}: {fault.__name__} for {seconds} s, {cuts_off=}, {fails_over=}"
        write("faults.log", f"{time.strftime('%T')} {text}\n", "a")
        pair.inject(fault, seconds, cuts_off, fails_over)
        topics.append(until(cluster.create_any))
        if not topics[-1]:
            return judge(False, f"no change after {text}; {[problem_of(n) for n in NODES]}")
        time.sleep(random.uniform(0, 0.4))
    writers.stop()
    is_ready = until(lambda: cluster.ready(*NODES, 101))
    judge(
        is_ready and not cluster.exits,
        f"SEED={seed}, {count} faults, {failovers} failovers: ready: {is_ready}; {cluster.exit_codes()}",
    )
    # The nodes have their state in memory. Only a restart shows what the databases have kept.
    cluster.stop(*NODES, how=signal.SIGKILL)
    cluster.start(*NODES)
    assert cluster.works() and until(lambda: cluster.ready(*NODES)) and len(writers.tokens) >= count
    lost = writers.tokens.items() - stored_tokens(cluster.leader()).items()
    missing = [it for it in topics if not cluster.has(it)]
    judge(
        not lost and not missing,
        f"{len(lost)} of {len(writers.tokens)} locks and {len(missing)} of {len(topics)} topics lost",
    )
    judge(not writers.regressions, f"fencing tokens that went back: {writers.regressions[:5] or 'none'}")
