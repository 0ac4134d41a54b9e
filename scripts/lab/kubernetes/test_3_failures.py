"""Lost volumes, and the readiness of brokers while other processes are down."""

import contextlib

import pytest

from cluster import BROKERS, admin, attempt, dmq, holds, output, pods, processes, query, replaced, run, wait_until
from cluster import wait_until_healthy
from load import Load, partitions, read_keys

pytestmark = pytest.mark.usefixtures("release")


def lose_volume(pod):
    def volume():
        return attempt(f"kubectl get pvc data-{pod} --output jsonpath={{.spec.volumeName}}").stdout

    old, before = volume(), processes()
    run(f"kubectl delete pvc data-{pod} --wait=false")
    run(f"kubectl delete pod {pod}")
    wait_until(f"{pod} runs again", lambda: pod in replaced(before))
    assert volume() not in ("", old)


@contextlib.contextmanager
def down(*names):
    """Deletes pods, and keeps their successors from starting."""
    run("kubectl cordon node-1")
    run(f"kubectl delete pod {' '.join(names)}")
    yield
    assert not any(pod.running for name, pod in pods().items() if name in names)
    run("kubectl uncordon node-1")
    wait_until_healthy()


def test_one_command_replaces_a_metadata_node_that_lost_its_volume():
    with Load() as load:
        lose_volume("dmq-metadata-2")
        command = "raft members replace 2"
        wait_until("its log names the command", lambda: command in output("kubectl logs dmq-metadata-2"))
        assert not pods()["dmq-metadata-2"].ready
        dmq(command)
        wait_until_healthy()
        assert [member["voter"] for member in query("raft members list")] == [True] * 3
        # Without another node, each change needs the vote of the new one.
        with down("dmq-metadata-1"):
            dmq(f"topic config {load.topic} -c retention.ms=86400000 --timeout 30s")
    load.check_undisturbed()


def test_a_broker_that_lost_its_volume_recovers_by_itself():
    with Load() as load:
        lose_volume("dmq-broker-102")
        wait_until_healthy()
        # The check then reads from the new volume.
        dmq("topic elect")
        assert 102 in [partition["leader"] for partition in partitions(load.topic)]
    load.check_undisturbed()


def test_brokers_stay_ready_without_a_quorum():
    with Load() as load, down("dmq-metadata-2", "dmq-metadata-3"):
        wait_until("there is no controller", lambda: attempt(admin("topic elect --timeout 2s")).returncode != 0)
        # This is longer than the probes need to mark a pod as not ready.
        holds("all brokers are ready", lambda: [pod.ready for pod in pods(BROKERS).values()] == [True] * 3, 30)
        load.wait_for_writes()
        assert read_keys(load.topic)
    load.check_undisturbed()


def test_a_restarted_broker_becomes_ready_while_another_is_down():
    with Load() as load, down("dmq-broker-103"):
        before = processes()
        # A broker that is asked to stop would wait for the other one.
        run(f"ctr --namespace k8s.io tasks kill --signal KILL {pods()['dmq-broker-102'].container}")
        wait_until("it is ready again", lambda: any(pod.ready for pod in replaced(before).values()))
        assert all(sorted(partition["isr"]) == [101, 102] for partition in partitions(load.topic))
        load.wait_for_writes()
    load.check_records()
