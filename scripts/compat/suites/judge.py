"""Compares the results of a client's tests with a list.

A list is a file in allow/. Each line describes a test:

    pass NAME                    must pass
    short NAME                   must pass, and belongs to the short selection
    not NAME # CLASS: REASON     runs, but does not pass; `*` in NAME matches any text
    skip NAME # CLASS: REASON    does not run

Empty lines and lines that begin with `#` are ignored. Each difference between a list and the results is
a finding: a test that must pass but failed or did not run, a test without a line, a test that passes
although its line begins with `not`, and a line without a test.

usage: judge.py check [--short] LIST RESULTS     prints the findings; exit status 1 if there are any
       judge.py short LIST                       prints the names of the short selection
       judge.py skipped LIST                     prints the names of the tests that do not run
       judge.py show RESULTS                     prints the results
       judge.py update [--partial] LIST RESULTS  adds the tests that pass to the list, removes lines without a
                                                 test unless the run is partial, and prints the other findings
"""

import re
import sys
from dataclasses import dataclass, field
from pathlib import Path

CLASSES = NOT_APPLICABLE, NOT_SUPPORTED, DIFFERENT = "not applicable", "not supported", "behaves differently"


class InvalidList(Exception):
    """A line of a list is invalid."""


@dataclass
class Allowed:
    """The content of a list."""

    passing: dict = field(default_factory=dict)  # name -> whether it is in the short selection
    reasons: dict = field(default_factory=dict)  # name or pattern -> why it does not pass
    not_run: dict = field(default_factory=dict)  # name -> why it is not run

    def line(self, name):
        """Returns the name or pattern of the `not` line for this test, or None."""
        if name in self.reasons:
            return name
        patterns = (pattern for pattern in self.reasons if "*" in pattern)
        matches = (pattern for pattern in patterns if re.fullmatch(".*".join(map(re.escape, pattern.split("*"))), name))
        return next(matches, None)

    def reason(self, name):
        """Returns the reason why this test does not pass, or None if the list has none."""
        return self.reasons.get(self.line(name))


@dataclass
class Result:
    """The result of a test."""

    name: str
    outcome: str
    seconds: float
    detail: str


def read_list(text):
    allowed = Allowed()
    for number, line in enumerate(text.splitlines(), 1):
        line = line.strip()
        if not line or line.startswith("#"):
            continue
        kind, _, name = line.partition(" ")
        reason = None
        if kind in ("not", "skip"):
            name, mark, reason = name.partition(" # ")
            if not mark or not reason.strip():
                raise InvalidList(f"line {number}: `{line}` has no reason after ` # `")
            if not reason.strip().startswith(tuple(f"{it}: " for it in CLASSES)):
                raise InvalidList(f"line {number}: the reason must begin with one of {', '.join(CLASSES)}, and a colon")
        elif kind not in ("pass", "short"):
            raise InvalidList(f"line {number}: `{line}` must begin with pass, short, not or skip")
        name = name.strip()
        if not name:
            raise InvalidList(f"line {number}: `{line}` has no name")
        if name in allowed.passing or name in allowed.reasons or name in allowed.not_run:
            raise InvalidList(f"line {number}: `{name}` occurs twice")
        if reason is None:
            allowed.passing[name] = kind == "short"
        else:
            (allowed.reasons if kind == "not" else allowed.not_run)[name] = reason.strip()
    return allowed


def read_results(text):
    """Returns the name and version of the client, and the results."""
    client, results = "", []
    for line in text.splitlines():
        if line.startswith("# "):
            client = line[2:]
            continue
        name, outcome, seconds, detail = (line.split("\t") + [""])[:4]
        results.append(Result(name, outcome, float(seconds), detail))
    return client, results


def check(allowed, results, short):
    """Returns the findings."""
    findings = []
    seen = {result.name: result for result in results}
    for name, in_short in allowed.passing.items():
        if short and not in_short:
            continue
        result = seen.get(name)
        if result is None:
            findings.append(f"{name} must pass, but did not run")
        elif result.outcome != "passed":
            findings.append(f"{name} must pass, but was {result.outcome}: {result.detail}")
    if short:
        return findings
    for result in results:
        if result.name in allowed.passing:
            continue
        reason = allowed.reason(result.name)
        if result.outcome == "passed":
            findings.append(f"{result.name} passes; change its line to `pass`" + (f" and remove the reason: {reason}" if reason else ""))
        elif reason is None:
            findings.append(f"{result.name} was {result.outcome}, and has no line: {result.detail}")
    known = {allowed.line(result.name) for result in results}
    findings += [f"{name} did not run; remove its line if the test no longer exists" for name in allowed.reasons if name not in known]
    findings += [f"{name} must be skipped, but ran" for name in allowed.not_run if name in seen]
    return findings


def update(text, results, partial):
    """Returns the list with `pass` for each test that passes, and the removed lines. A test that fails
    keeps its line, because only a person can give a reason."""
    allowed = read_list(text)
    passed = {result.name for result in results if result.outcome == "passed"}
    used = {result.name for result in results} | {allowed.line(result.name) for result in results if result.name not in passed}
    lines, removed = [], []
    for line in text.splitlines():
        kind, _, rest = line.partition(" ")
        name = rest.partition(" # ")[0].strip() if kind == "not" else rest.strip()
        if kind == "not" and name in passed:
            lines.append(f"pass {name}")
        elif kind in ("pass", "not") and name not in used and not partial:
            removed.append(line)
        else:
            lines.append(line)
    listed = read_list("\n".join(lines))
    lines += [f"pass {name}" for name in sorted(passed - listed.passing.keys() - listed.not_run.keys())]
    return "\n".join(lines) + "\n", removed


def summary(allowed, results, findings, short):
    """Returns the line with the counts."""
    passed = sum(1 for result in results if result.outcome == "passed" and (not short or allowed.passing.get(result.name)))
    rest = 0 if short else sum(1 for result in results if result.outcome != "passed" and allowed.reason(result.name)) + len(allowed.not_run)
    word = "FAILED" if findings else "ok"
    return f"test result: {word}. {passed} passed; {len(findings)} failed; {rest} ignored"


def main(arguments):
    command, arguments = arguments[0], arguments[1:]
    short = "--short" in arguments
    paths = [Path(word) for word in arguments if word not in ("--short", "--partial")]
    if command == "show":
        for result in read_results(paths[0].read_text())[1]:
            print(f"{result.outcome:8} {result.seconds:7.1f} s  {result.name}  {result.detail}")
        return 0
    name = paths[0].stem
    try:
        allowed = read_list(paths[0].read_text() if paths[0].exists() else "")
    except InvalidList as error:
        print(f"{paths[0]}: {error}")
        return 1
    if command == "short":
        print(*(test for test, in_short in allowed.passing.items() if in_short), sep="\n")
        return 0
    if command == "skipped":
        print(*allowed.not_run, sep="\n")
        return 0
    client, results = read_results(paths[1].read_text())
    if command == "check":
        findings = check(allowed, results, short)
        seconds = sum(result.seconds for result in results)
        print(f"test suite {name} ... {'FAILED' if findings else 'ok'}, {seconds:.0f} s of tests")
        for finding in findings:
            print(f"    {finding}")
        print(summary(allowed, results, findings, short))
        return 1 if findings else 0
    if command == "update":
        partial = "--partial" in arguments
        text, removed = update(paths[0].read_text(), results, partial)
        paths[0].write_text(text)
        findings = [finding for finding in check(read_list(text), results, False) if not partial or "did not run" not in finding]
        print(*(f"removed: {line}" for line in removed), *findings, sep="\n")
        return 1 if findings else 0
    print(__doc__)
    return 2


if __name__ == "__main__":
    sys.exit(main(sys.argv[1:]))
