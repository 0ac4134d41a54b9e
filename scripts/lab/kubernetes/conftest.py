"""Each test starts with a healthy cluster. After a failure, the next test gets a new one."""

import os

import pytest

pytest.register_assert_rewrite("load")

import cluster  # noqa: E402

# Exists while no test runs and the last one has passed, so later runs in this lab can use the cluster.
REUSABLE = cluster.LAB / "cluster-is-reusable"
PASSED = pytest.StashKey[bool]()


def pytest_configure():
    if "INSIDE_LAB" not in os.environ:
        raise pytest.UsageError("these tests delete resources, so they run only in a lab; use kubernetes.sh")


@pytest.hookimpl(wrapper=True)
def pytest_runtest_makereport(item, call):
    report = yield
    if call.when == "call":
        item.stash[PASSED] = report.passed
    if report.failed:
        cluster.save_logs(item.name)
    return report


@pytest.fixture
def empty_namespace():
    REUSABLE.unlink(missing_ok=True)
    cluster.delete_everything()
    cluster.output("scripts/lab/lab.sh volumes")


@pytest.fixture
def release(request):
    images = "ctr --namespace k8s.io images"
    # The second word of each line is the type of the manifest, and the third its digest.
    digest = cluster.output(f"{images} list name==docker.io/library/dmq:latest").splitlines()[1].split()[2]
    if REUSABLE.exists() and REUSABLE.read_text() == digest:
        REUSABLE.unlink()
        cluster.output("scripts/lab/lab.sh volumes")
    else:
        request.getfixturevalue("empty_namespace")
        cluster.install()
        cluster.add_user()
    yield
    if request.node.stash.get(PASSED, False):
        for topic in cluster.query("topic list"):
            if topic["topicName"].startswith("test-"):
                cluster.output(cluster.admin(f"topic delete {topic['topicName']} --purge"))
        REUSABLE.write_text(digest)
