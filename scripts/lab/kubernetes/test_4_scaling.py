"""Adding and removing brokers."""

from cluster import attempt, dmq, pods, processes, run, upgrade, wait_until_healthy
from load import Load, partitions


def test_scaling_from_three_to_five_to_three_restarts_no_other_pod(release):
    def brokers_with_replicas():
        return {id for partition in partitions(load.topic) for id in partition["replicas"]}

    before = processes()
    with Load() as load:
        run(upgrade("--set broker.replicas=5"))
        wait_until_healthy(brokers=5)
        dmq("cluster rebalance")
        assert brokers_with_replicas() == {101, 102, 103, 104, 105}
        load.wait_for_writes()

        five = processes()
        refused = attempt(upgrade("--set broker.replicas=3"))
        assert refused.returncode != 0
        assert "dmq broker drain 104 105" in refused.stdout + refused.stderr
        assert processes() == five and all(pod.ready for pod in pods().values())

        dmq("broker drain 104 105")
        run(upgrade("--set broker.replicas=3"))
        dmq("broker remove 104 105")
        run("kubectl delete pvc data-dmq-broker-104 data-dmq-broker-105")
        wait_until_healthy()
        assert brokers_with_replicas() == {101, 102, 103}
    load.check_undisturbed()
    assert processes() == before
