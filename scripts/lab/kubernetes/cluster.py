"""Operates the release `dmq` with the commands of docs/operate/kubernetes.md."""

import json
import os
import shlex
import subprocess
import time
from pathlib import Path

HERE = Path(__file__).resolve().parent
REPOSITORY = HERE.parents[2]
LAB = Path(os.environ.get("INSIDE_LAB", ""))
CA_FILE = LAB / "ca.crt"
CHART = "deploy/helm/dmq"

NODE = "10.213.0.1"
EXTERNAL = f"{NODE}:31100"
INTERNAL = "dmq.dmq.svc:9092"
USER, PASSWORD = "alice", "a-password-for-the-lab"
LOGIN = {
    "security.protocol": "sasl_ssl",
    "sasl.mechanisms": "SCRAM-SHA-256",
    "sasl.username": USER,
    "sasl.password": PASSWORD,
    "ssl.ca.location": str(CA_FILE),
}

BROKERS = "app.kubernetes.io/component=broker"
NODES = "app.kubernetes.io/component in (broker, metadata)"

# A broker that gets no permission to stop waits for 270 s. No step may take that long.
STEP_SECONDS = 240


def say(text):
    print(time.strftime("%T"), text, flush=True)


def attempt(line, stdin=""):
    """Runs a command line in the root of the repository, and returns its result."""
    words = shlex.split(line)
    return subprocess.run(words, input=stdin, cwd=REPOSITORY, capture_output=True, text=True, timeout=STEP_SECONDS + 30)


def output(line, stdin=""):
    result = attempt(line, stdin)
    assert result.returncode == 0, f"`{line}` ended with {result.returncode}:\n{result.stdout}{result.stderr}"
    return result.stdout


def run(line, stdin=""):
    """Runs a step of a test, which appears in its timeline."""
    say(f"$ {line}")
    return output(line, stdin)


def admin(words):
    return f"kubectl exec -i deployment/dmq-admin -- dmq {words}"


def dmq(words, stdin=""):
    return run(admin(words), stdin)


def query(words):
    return json.loads(output(admin(f"{words} --output json")))


def upgrade(options):
    return f"helm upgrade dmq {CHART} --reset-then-reuse-values --wait --timeout {STEP_SECONDS}s {options}"


def wait_until(description, condition, seconds=STEP_SECONDS):
    start = time.monotonic()
    while not condition():
        assert time.monotonic() - start < seconds, f"not true after {seconds} s: {description}"
        time.sleep(1)
    say(f"{description}, after {time.monotonic() - start:.0f} s")


def holds(description, condition, seconds):
    start = time.monotonic()
    while time.monotonic() - start < seconds:
        assert condition(), f"no longer true after {time.monotonic() - start:.0f} s: {description}"
        time.sleep(1)
    say(f"{description}, for {seconds} s")


class Pod:
    def __init__(self, item):
        metadata, status = item["metadata"], item["status"]
        container = status.get("containerStatuses", [{}])[0]
        self.uid = metadata["uid"]
        self.address = status.get("podIP")
        self.image = item["spec"]["containers"][0]["image"]
        self.container = container.get("containerID", "").removeprefix("containerd://")
        self.restarts = container.get("restartCount", 0)
        self.running = "running" in container.get("state", {})
        self.terminating = "deletionTimestamp" in metadata
        self.ready = container.get("ready", False) and not self.terminating


def pods(selector=NODES):
    items = json.loads(output(f"kubectl get pods --selector '{selector}' --output json"))["items"]
    return {item["metadata"]["name"]: Pod(item) for item in items}


def processes():
    """Returns a value for each broker and metadata node that changes if it restarts."""
    return {name: (pod.uid, pod.restarts) for name, pod in pods().items()}


def replaced(before):
    """Returns the pods that exist and run with another process than in `before`."""
    now = pods().items()
    return {name: pod for name, pod in now if pod.running and (pod.uid, pod.restarts) != before.get(name)}


def wait_until_healthy(brokers=3):
    def all_ready():
        return [pod.ready for pod in pods().values()] == [True] * (brokers + 3)

    wait_until("all pods are ready", all_ready)
    wait_until("the cluster is healthy", lambda: attempt(admin("cluster status")).returncode == 0)


def install(options=""):
    output("scripts/lab/lab.sh volumes")
    run(f"helm install dmq {CHART} --wait --timeout {STEP_SECONDS}s --values {HERE / 'values.yaml'} {options}")
    wait_until_healthy()


def add_user():
    CA_FILE.write_text(run("kubectl exec deployment/dmq-admin -- cat /etc/dmq/security/ca.crt"))
    dmq(f"user add {USER} --password-stdin", PASSWORD)
    dmq(f"allow {USER} produce 'test-*'")
    dmq(f"allow {USER} consume 'test-*' --group readers")


def delete_everything():
    output("kubectl uncordon node-1")
    output("helm uninstall dmq --ignore-not-found --no-hooks")
    kinds = "statefulsets,deployments,cronjobs,jobs,services,pdb,networkpolicies,roles,rolebindings"
    output(f"kubectl delete {kinds} --all")
    output("kubectl delete pods --all --grace-period 1")
    output("kubectl delete pvc,secrets --all")
    output("kubectl delete configmaps,serviceaccounts --selector app.kubernetes.io/instance=dmq")


def save_logs(name):
    """Keeps the state after a failure next to the logs of the lab."""
    directory = LAB / "log" / "failures" / name
    directory.mkdir(parents=True, exist_ok=True)
    commands = {
        "pods": "kubectl describe pods",
        "events": "kubectl get events --sort-by .lastTimestamp",
        "status": admin("cluster status"),
        "history": admin("metadata history --all --limit 300"),
    }
    commands |= {pod: f"kubectl logs {pod}" for pod in pods("")}
    for file, line in commands.items():
        result = attempt(line)
        (directory / f"{file}.log").write_text(result.stdout + result.stderr)
    say(f"the logs are in {directory}")
