"""Fixtures of the tests. containers.sh runs them in a lab that has the images."""

import os
import pathlib
import shutil

import pytest

from shell import REPOSITORY, attempt, run


def pytest_addoption(parser):
    parser.addoption("--rounds", type=int, default=20)


@pytest.fixture(scope="session", autouse=True)
def buildx_with_a_version():
    """The Buildx of conda-forge reports version 0.0.0, and Compose builds only with 0.17 or later."""
    program = shutil.which("docker-buildx")
    plugin = pathlib.Path(os.environ["LAB"], ".docker/cli-plugins/docker-buildx")
    plugin.unlink()
    plugin.write_text(f"""#!/bin/sh
[ "$1" = docker-cli-plugin-metadata ] || exec {program} "$@"
{program} "$@" | sed s/v0.0.0+unknown/v0.17.0/
""")
    plugin.chmod(0o755)


@pytest.fixture(scope="session")
def checkout(tmp_path_factory):
    """A copy of the repository in which Compose builds the image without compiling."""
    directory = tmp_path_factory.mktemp("checkout")
    shutil.copytree(REPOSITORY / "deploy", directory / "deploy")
    shutil.copy(REPOSITORY / "docker-compose.yml", directory)
    dockerfile = (REPOSITORY / "Dockerfile").read_text()
    (directory / "Dockerfile").write_text(dockerfile.replace("ARG BINARY=compiled", "ARG BINARY=prebuilt"))
    run(f'strip --strip-debug -o {directory}/dmq "$DMQ"')
    return directory


@pytest.fixture(autouse=True)
def empty_engine(checkout, monkeypatch):
    """Runs a test in the copy, and then removes its containers and volumes."""
    monkeypatch.chdir(checkout)
    monkeypatch.setenv("PATH", f"{checkout}:{os.environ['PATH']}")
    yield
    # pytest shows this only for a test that has failed.
    logs = "for name in $(docker ps --all --format '{{.Names}}'); do echo $name; docker logs --tail 15 $name; done"
    print(attempt(logs).stdout)
    run("docker ps --all --quiet | xargs --no-run-if-empty docker rm --force")
    run("docker volume ls --quiet | xargs --no-run-if-empty docker volume rm; docker network prune --force")
