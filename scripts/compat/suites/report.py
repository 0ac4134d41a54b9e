"""Records the results of the suites, and generates the compatibility report from them.

usage: report.py                      writes the report, and the counts in README.md
       report.py RESULTS              first records a full run, unless it differs from its list
       report.py --partial RESULTS    first records a run of single tests, and marks them as `rerun`

RESULTS has the name of its suite, as in target/suites/java.tsv. A file in recorded/ has the name of the client,
and a line for each test. Only this program writes these files.
"""

import re
import sys
from collections import Counter
from dataclasses import dataclass
from pathlib import Path

import judge

HERE = Path(__file__).resolve().parent
REPORT = HERE.parents[2] / "docs/reference/compatibility-report.md"
README = HERE.parents[2] / "README.md"
LINK = "../../scripts/compat/suites"
PASSED = "passed"
MEANINGS = {
    PASSED: "The test passes.",
    judge.NOT_APPLICABLE: "The test says nothing about a client. For example, it inspects Kafka's Java objects, "
                          "compares the wording of an error, or skips itself.",
    judge.NOT_SUPPORTED: "The test needs a feature that DistributedMQ [lacks](../use/kafka-compatibility.md#not-supported).",
    judge.DIFFERENT: "A broker responds differently from Kafka, for a reason that is given below.",
}


@dataclass
class Suite:
    """The recorded results of a suite, with its list."""

    name: str
    client: str
    allowed: judge.Allowed
    outcomes: dict  # name of a test -> `passed` or `not passed`, optionally followed by `rerun`

    @classmethod
    def read(cls, name):
        path = HERE / f"recorded/{name}.tsv"
        client, *lines = path.read_text().splitlines() if path.exists() else [""]
        outcomes = {test: outcome for test, *outcome in (line.split("\t") for line in lines)}
        return cls(name, client.removeprefix("# "), judge.read_list((HERE / f"allow/{name}.txt").read_text()), outcomes)

    def record(self, client, results, partial):
        mark = ["rerun"] if partial else []
        new = {result.name: [PASSED if result.outcome == PASSED else "not passed", *mark] for result in results}
        self.client, self.outcomes = client, self.outcomes | new if partial else new

    def write(self):
        lines = [f"# {self.client}", *("\t".join([test, *outcome]) for test, outcome in sorted(self.outcomes.items()))]
        (HERE / f"recorded/{self.name}.tsv").write_text("\n".join(lines) + "\n")

    def classify(self):
        """Returns the class and the reason of each test. A test that the list skips never counts as passed."""
        ran = [judge.Result(test, outcome[0], 0, "") for test, outcome in self.outcomes.items() if test not in self.allowed.not_run]
        if findings := judge.check(self.allowed, ran, short=False):
            raise judge.InvalidList("\n".join([f"the results of {self.name} differ from its list:", *findings]))
        reasons = {result.name: self.allowed.reason(result.name) or PASSED for result in ran} | self.allowed.not_run
        return {test: reason.partition(": ")[::2] for test, reason in reasons.items()}


def counts(suites):
    return Counter(kind for suite in suites for kind, _ in suite.classify().values())


def table(head, rows):
    return "\n".join("| " + " | ".join(map(str, row)) + " |" for row in [head, ["---"] * len(head), *rows])


def reasons(suites, kind):
    """Returns the section with the reasons of a class, the most frequent one first."""
    tests = {}
    for suite in suites:
        for test, (found, reason) in sorted(suite.classify().items()):
            if found == kind:
                tests.setdefault(reason, []).append(suite.name)
    rows = [[len(names), reason, ", ".join(f"[{name}]({LINK}/allow/{name}.txt)" for name in sorted(set(names)))]
            for reason, names in sorted(tests.items(), key=lambda item: (-len(item[1]), item[0]))]
    column = "difference and reason" if kind == judge.DIFFERENT else "the test"
    return f"## {kind.capitalize()}\n\n{table(['tests', column, 'listed in'], rows)}"


def report(suites):
    total = counts(suites)
    rows = [[f"[{suite.name}]({LINK}/recorded/{suite.name}.tsv)", suite.client, *map(counts([suite]).__getitem__, MEANINGS)]
            for suite in suites]
    not_run = sum(len(suite.allowed.not_run) for suite in suites)
    reruns = sum("rerun" in outcome for suite in suites for outcome in suite.outcomes.values())
    return "\n\n".join([
        "# Compatibility report",
        f"These are the results of {total.total():,} tests of Kafka clients. Most are the clients' own tests.",
        table(["result", "tests", "meaning"], [[kind, f"{total[kind]:,}", meaning] for kind, meaning in MEANINGS.items()]),
        "[Kafka compatibility](../use/kafka-compatibility.md#differences-from-kafka) also lists the differences that no\n"
        "test covers.",
        *(reasons(suites, kind) for kind in reversed(judge.CLASSES)),
        "## Suites",
        table(["suite", "client", *MEANINGS], rows),
        f"- A [script]({LINK}/README.md) generates this page from the recorded results. People assign the\n"
        "  reasons, but cannot make a test count as passed.\n"
        "- Each suite has the results of its last full run, so suites can have tested different builds.\n"
        f"  Single tests that ran again later: {reruns}.\n"
        f"- The counts include {not_run} tests that are not run, for example because their result is random.\n"
        "- A test with parts counts in addition to its parts.\n",
    ])


def with_counts(readme, suites):
    """Returns the README with the current counts."""
    total = counts(suites)
    sentence = (f"{total[PASSED]:,} pass, {total[judge.NOT_APPLICABLE]} do not apply, {total[judge.NOT_SUPPORTED]} need an "
                f"unsupported feature, and {total[judge.DIFFERENT]} behave differently.")
    text, found = re.subn(r"[\d,]+ pass, \d+ do not apply, .* behave differently\.", sentence, readme)
    assert found == 1, "README.md has no sentence with the counts"
    return text


def read_suites():
    return [Suite.read(name) for name in sorted(path.stem for path in HERE.glob("recorded/*.tsv"))]


def main(arguments):
    for path in (Path(word) for word in arguments if word != "--partial"):
        suite = Suite.read(path.stem)
        suite.record(*judge.read_results(path.read_text()), partial="--partial" in arguments)
        suite.classify()
        suite.write()
    suites = read_suites()
    REPORT.write_text(report(suites))
    README.write_text(with_counts(README.read_text(), suites))


if __name__ == "__main__":
    try:
        main(sys.argv[1:])
    except judge.InvalidList as error:
        sys.exit(str(error))
