"""Planned restarts under load keep two replicas in sync, and clients do not notice them."""

import json
import secrets

import pytest

from cluster import BROKERS, STEP_SECONDS, attempt, dmq, holds, output, pods, processes, replaced, run, upgrade
from cluster import wait_until, wait_until_healthy
from load import Load, create_topic, partitions

pytestmark = pytest.mark.usefixtures("release")

# How long a test keeps a broker out of the ISRs. This is longer than `broker.readyDelaySeconds`,
# after which a rollout that ignored the ISRs would continue.
STALL_SECONDS = 40


def evict(pod):
    """Sends the request of `kubectl drain`."""
    eviction = {"apiVersion": "policy/v1", "kind": "Eviction", "metadata": {"name": pod}}
    return attempt(f"kubectl create --raw /api/v1/namespaces/dmq/pods/{pod}/eviction -f -", json.dumps(eviction))


def only_one_broker_restarts(load, before, also=lambda: True):
    """Checks that a broker returns, and that the others keep running while it cannot catch up."""
    wait_until("a broker has restarted", lambda: replaced(before))
    (name,) = replaced(before)
    id = int(name.rsplit("-", 1)[1])

    def others_wait():
        now = pods(BROKERS)
        lagging = now.pop(name)
        return not lagging.ready and all(pod.running and pod.uid == before[other][0] for other, pod in now.items())

    holds(f"{name} is not ready, and the others run", lambda: others_wait() and also(), STALL_SECONDS)
    assert any(id not in partition["isr"] for partition in partitions(load.topic))
    load.wait_for_writes()


def test_a_replaced_broker_leads_again_at_its_new_address():
    old = pods()["dmq-broker-103"]
    with Load() as load:
        run("kubectl delete pod dmq-broker-103")
        wait_until_healthy()
        assert pods()["dmq-broker-103"].address != old.address
        # The controller would wait until DNS caches have expired.
        dmq("topic elect")
        assert 103 in [partition["leader"] for partition in partitions(load.topic)]
    load.check_undisturbed()


def test_a_rollout_waits_for_a_slow_broker():
    before = processes()
    with Load() as load:
        with load.stalled_catch_up():
            run("kubectl rollout restart statefulset/dmq-broker")
            only_one_broker_restarts(load, before)
        run(f"kubectl rollout status statefulset/dmq-broker --timeout {STEP_SECONDS}s")
        wait_until_healthy()
        assert replaced(before).keys() == pods(BROKERS).keys()
    load.check_undisturbed()


def test_an_eviction_waits_for_a_slow_broker():
    before = processes()
    with Load() as load:
        with load.stalled_catch_up():
            wait_until("dmq-broker-103 is evicted", lambda: evict("dmq-broker-103").returncode == 0)
            only_one_broker_restarts(load, before, lambda: "disruption budget" in evict("dmq-broker-102").stderr)
        wait_until("dmq-broker-102 is evicted", lambda: evict("dmq-broker-102").returncode == 0)
        wait_until("both have restarted", lambda: len(replaced(before)) == 2)
        wait_until_healthy()
    load.check_undisturbed()


def test_two_pods_that_are_deleted_at_once_stop_one_after_the_other():
    before = processes()
    with Load() as load:
        with load.stalled_catch_up():
            run("kubectl delete pod dmq-broker-102 dmq-broker-103 --wait=false")
            only_one_broker_restarts(load, before)
        wait_until("both have restarted", lambda: len(replaced(before)) == 2, 120)
        wait_until_healthy()
    load.check_replicas()
    load.check_records()


def test_an_upgrade_restarts_all_nodes_and_does_not_wait_for_a_topic_with_one_replica():
    single = create_topic("--replication-factor 1")
    assert {partition["leader"] for partition in partitions(single)} == {101, 102, 103}
    tag = secrets.token_hex(4)
    output(f"ctr --namespace k8s.io images tag docker.io/library/dmq:latest docker.io/library/dmq:{tag}")
    with Load() as load:
        run(upgrade(f"--set image.tag={tag}"))
        assert {pod.image for pod in pods().values()} == {f"dmq:{tag}"}
        wait_until_healthy()
        dmq("cluster upgrade finalize")
    load.check_undisturbed()
