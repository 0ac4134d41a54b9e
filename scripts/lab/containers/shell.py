"""Runs commands, and finds those that the repository documents."""

import pathlib
import re
import subprocess
import time

HERE = pathlib.Path(__file__).parent
REPOSITORY = HERE.parents[2]


def attempt(script, timeout=900):
    """Runs a script until its first failure. The result has both outputs in `stdout`."""
    command = ["bash", "-e", "-o", "pipefail", "-c", script]
    pipes = {"stdin": subprocess.DEVNULL, "stdout": subprocess.PIPE, "stderr": subprocess.STDOUT}
    return subprocess.run(command, text=True, timeout=timeout, check=False, **pipes)


def run(script):
    result = attempt(script)
    assert result.returncode == 0, f"{script}\n{result.stdout[-6000:]}"
    return result.stdout


def wait_until(script, seconds=180):
    """Repeats a script until it succeeds, and returns its output."""
    deadline = time.monotonic() + seconds
    while (result := attempt(script)).returncode != 0:
        assert time.monotonic() < deadline, f"{script}\n{result.stdout[-6000:]}"
        time.sleep(1)
    return result.stdout


def header(path):
    """The commands in the first comment of a file. Each has an indentation of three spaces."""
    comment = (REPOSITORY / path).read_text().split("\n\n")[0]
    commands = re.findall(r"^#   (.*)", comment.replace("\\\n#", ""), re.MULTILINE)
    assert len(commands) > 5
    return commands


def documented(word, language="sh"):
    """The block of the page about containers that contains a word."""
    page = (REPOSITORY / "docs/operate/containers.md").read_text()
    [block] = [it for it in re.findall(f"```{language}\n(.*?)```", page, re.DOTALL) if word in it]
    return block
