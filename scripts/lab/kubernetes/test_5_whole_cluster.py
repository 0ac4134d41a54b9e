"""Stopping all processes, and other ways to install them."""

import json

from cluster import BROKERS, HERE, dmq, install, output, pods, query, run, wait_until, wait_until_healthy
from load import Load

# The shutdown itself may take 30 s. A broker that waited for the others would need 270 s.
STOP_SECONDS = 45


def test_stopping_all_brokers_does_not_wait_for_the_deadline(release):
    with Load() as load:
        old = {pod.uid for pod in pods(BROKERS).values()}
    run(f"kubectl delete pods --selector {BROKERS} --wait=false")
    wait_until("all have stopped", lambda: not old & {pod.uid for pod in pods().values()}, STOP_SECONDS)
    wait_until_healthy()
    load.check_records()


def test_uninstalling_does_not_wait_for_the_deadline_and_keeps_the_data(release):
    with Load() as load:
        pass
    run("helm uninstall dmq")
    wait_until("all pods have stopped", lambda: not pods(), STOP_SECONDS)
    install()
    load.check_records()


def start_postgres(directory):
    """Starts the servers db-1 to db-3, whose CA is in ca.crt."""
    ca, server = directory / "ca", directory / "server"
    create = "openssl req -x509 -newkey rsa:2048 -noenc -keyout {0}.key -out {0}.crt -subj /CN={0.name}"
    output(create.format(ca))
    extensions = "-addext basicConstraints=CA:false -addext subjectAltName=DNS:db-1,DNS:db-2,DNS:db-3"
    output(f"{create.format(server)} -CA {ca}.crt -CAkey {ca}.key {extensions}")
    output(f"kubectl create secret tls postgres-tls --cert {server}.crt --key {server}.key")
    for id in (1, 2, 3):
        output("kubectl create --filename -", (HERE / "postgres.yaml").read_text().replace("NAME", f"db-{id}"))
    run("kubectl wait --for condition=Ready pods --selector database --timeout 120s")


def test_metadata_nodes_keep_their_state_in_postgres(empty_namespace, tmp_path):
    start_postgres(tmp_path)
    tls = "sslmode=verify-full&sslrootcert=/etc/dmq/postgres/ca.crt"
    urls = " ".join(f"--from-literal url-{id}=postgres://dmq:secret@db-{id}/dmq?{tls}" for id in (1, 2, 3))
    run(f"kubectl create secret generic postgres-ca --from-file ca.crt={tmp_path}/ca.crt")
    run(f"kubectl create secret generic postgres-urls {urls}")
    install("--set postgres.urlSecret=postgres-urls,postgres.caSecret=postgres-ca")
    assert [node["status"]["storage"] for node in query("raft status")] == ["postgres"] * 3
    assert "dmq-metadata" not in output("kubectl get pvc")
    dmq("topic create orders")
    run("kubectl delete pods --selector app.kubernetes.io/component=metadata")
    wait_until_healthy()
    dmq("topic describe orders")


def test_the_plain_manifest_starts(empty_namespace):
    parse = "kubectl create --dry-run=client --output json --filename deploy/kubernetes/dmq.yml"
    items = json.loads(output("jq --slurp .", output(parse)))
    # The lab has one small node, and no registry.
    for item in items:
        if item["kind"] == "StatefulSet":
            pod = item["spec"]["template"]["spec"]
            del pod["affinity"]["podAntiAffinity"]
            pod["containers"][0]["resources"]["requests"] = {"cpu": "100m", "memory": "64Mi"}
            image = pod["containers"][0]["image"]
            output(f"ctr --namespace k8s.io images tag --force docker.io/library/dmq:latest docker.io/library/{image}")

    run("kubectl apply --filename -", json.dumps({"apiVersion": "v1", "kind": "List", "items": items}))
    wait_until_healthy()
    dmq("topic create orders")
    dmq("produce orders", "hello\n")
    assert "hello" in dmq("consume orders")
