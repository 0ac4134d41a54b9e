"""Tests of judge.py, report.py and results.py: python3 scripts/compat/suites/test_judge.py"""

import sys
import tempfile
import unittest
from pathlib import Path

import judge
import report
import results


def outcome(**tests):
    return [judge.Result(name, outcome, 1.0, "why") for name, outcome in tests.items()]


class Judge(unittest.TestCase):
    allowed = judge.read_list("# head\npass a\nshort b\n\nnot c # not supported: needs TLS\n"
                              "not d_* # not supported: needs # a hash\nskip e # not applicable: hangs\n")

    def findings(self, short=False, **tests):
        """Returns the findings for these results, and for the usual results of the other tests."""
        usual = {} if short else dict(c="failed", d_1="skipped")
        return judge.check(self.allowed, outcome(**{**usual, **tests}), short)

    def test_expected_results_have_no_findings(self):
        self.assertEqual(self.findings(a="passed", b="passed"), [])
        self.assertEqual(self.findings(a="passed", b="passed", c="skipped", d_2="failed"), [])

    def test_each_line_must_have_a_test(self):
        left = judge.check(self.allowed, outcome(a="passed", b="passed", c="failed"), False)
        self.assertEqual(left, ["d_* did not run; remove its line if the test no longer exists"])
        self.assertEqual(self.findings(a="passed", b="passed", e="skipped"), ["e was skipped, and has no line: why", "e must be skipped, but ran"])

    def test_listed_tests_must_run_and_pass(self):
        self.assertEqual(self.findings(a="failed", b="passed"), ["a must pass, but was failed: why"])
        self.assertEqual(self.findings(a="skipped", b="passed"), ["a must pass, but was skipped: why"])
        self.assertEqual(self.findings(b="passed"), ["a must pass, but did not run"])

    def test_passing_tests_must_be_listed(self):
        self.assertEqual(len(self.findings(a="passed", b="passed", c="passed")), 1)
        self.assertEqual(len(self.findings(a="passed", b="passed", f="passed")), 1)

    def test_failing_tests_need_a_reason(self):
        self.assertEqual(len(self.findings(a="passed", b="passed", f="failed")), 1)
        self.assertEqual(len(self.findings(a="passed", b="passed", f="skipped")), 1)

    def test_short_only_checks_the_short_selection(self):
        self.assertEqual(self.findings(short=True, b="passed", e="failed"), [])
        self.assertEqual(len(self.findings(short=True, a="passed")), 1)
        line = judge.summary(self.allowed, outcome(a="passed", b="passed"), [], True)
        self.assertEqual(line, "test result: ok. 1 passed; 0 failed; 0 ignored")

    def test_reasons(self):
        self.assertEqual(self.allowed.reason("d_1"), "not supported: needs # a hash")
        self.assertEqual(self.allowed.reason("c"), "not supported: needs TLS")
        self.assertIsNone(self.allowed.reason("x"))
        line = judge.summary(self.allowed, outcome(a="passed", b="failed", c="failed"), ["b"], False)
        self.assertEqual(line, "test result: FAILED. 1 passed; 1 failed; 2 ignored")

    def test_invalid_lists_are_refused(self):
        for text in ("not a", "not a # ", "skip a", "not a # no class", "maybe a", "pass", "pass a\npass a",
                     "pass a\nskip a # not applicable: b", "pass a\nnot a # not applicable: b"):
            with self.assertRaises(judge.InvalidList, msg=text):
                judge.read_list(text)

    def test_an_update_adds_passing_tests_and_hides_no_failure(self):
        why = "# not supported: why"
        before = f"# head\npass a\npass gone\nshort b\nnot c {why}\nnot d_* {why}\nnot f_* {why}\nskip e {why}\n"
        results = outcome(a="failed", c="passed", d_1="failed", f_1="passed", x="failed")
        after, removed = judge.update(before, results, partial=False)
        self.assertEqual(after, f"# head\npass a\nshort b\npass c\nnot d_* {why}\nskip e {why}\npass f_1\n")
        self.assertEqual(removed, ["pass gone", f"not f_* {why}"])
        self.assertEqual(judge.update(before, results, partial=True)[1], [])


class Report(unittest.TestCase):
    def suite(self, **tests):
        text = "pass a\nnot b # not supported: needs TLS\nnot c # behaves differently: Why.\nskip d # not applicable: hangs"
        suite = report.Suite("s", "", judge.read_list(text), {})
        suite.record("s 1.0", outcome(**{"a": "passed", "b": "skipped", "c": "failed", **tests}), partial=False)
        return suite

    def test_each_class_is_counted_and_a_skipped_test_has_not_passed(self):
        text = report.report([self.suite(d="passed")])
        self.assertIn("| s 1.0 | 1 | 1 | 1 | 1 |", text)
        self.assertRegex(text, r"## Behaves differently[^#]*\| 1 \| Why\. \|")

    def test_a_list_cannot_change_a_result(self):
        for tests in [dict(a="failed"), dict(b="passed"), dict(e="failed")]:
            with self.assertRaises(judge.InvalidList, msg=tests):
                report.report([self.suite(**tests)])

    def test_a_partial_run_keeps_the_other_results(self):
        suite = self.suite(a="failed")
        suite.record("s 1.0", outcome(a="passed"), partial=True)
        self.assertEqual(suite.outcomes, dict(a=["passed", "rerun"], b=["not passed"], c=["not passed"]))

    def test_the_pages_have_the_recorded_results(self):
        suites, readme = report.read_suites(), report.README.read_text()
        self.assertEqual({suite.name for suite in suites}, {path.stem for path in report.HERE.glob("allow/*.txt")})
        self.assertEqual(report.REPORT.read_text(), report.report(suites), "run report.py")
        self.assertEqual(readme, report.with_counts(readme, suites), "run report.py")


class Results(unittest.TestCase):
    def read(self, form, text):
        with tempfile.TemporaryDirectory() as directory:
            path = Path(directory) / "results"
            path.write_text(text)
            return [result[:2] for result in results.gather(form, [path])]

    def test_go(self):
        text = "\n".join(
            '{"Action":"%s","Test":"%s","Elapsed":1}' % event
            for event in [("run", "A"), ("run", "A/x"), ("pass", "A/x"), ("pass", "A"), ("skip", "B"), ("run", "C")]
        )
        self.assertEqual(self.read(results.go, text), [("A", "passed"), ("A/x", "passed"), ("B", "skipped"), ("C", "failed")])

    def test_a_go_test_is_skipped_if_all_its_parts_are(self):
        events = [("run", "A"), ("run", "A/x"), ("skip", "A/x"), ("pass", "A"), ("run", "B"), ("skip", "B/x"), ("pass", "B/y"), ("pass", "B")]
        text = "\n".join('{"Action":"%s","Test":"%s"}' % event for event in events)
        self.assertEqual(self.read(results.go, text), [("A", "skipped"), ("A/x", "skipped"), ("B", "passed"), ("B/x", "skipped"), ("B/y", "passed")])

    def test_junit(self):
        text = """<testsuites><testsuite>
            <testcase classname="t" name="a"/><testcase classname="t" name="b"><skipped/></testcase>
            <testcase classname="t" name="c"><failure message="m"/></testcase>
            <testcase classname="t" name="a"><error/></testcase></testsuite></testsuites>"""
        self.assertEqual(self.read(results.junit, text), [("t::a", "failed"), ("t::b", "skipped"), ("t::c", "failed")])

    def test_librdkafka(self):
        text = '''{"tests": {"<MAIN>": {"state": "PASSED"}, "0001_a": {"state": "PASSED", "duration": 1},
            "0002_b": {"state": "SKIPPED", "duration": 0}}}'''
        with tempfile.TemporaryDirectory() as directory:
            tests = Path(directory) / "0001.tests"
            tests.write_text("0001_a\n")
            tests.with_suffix(".json").write_text(text)
            self.assertEqual([result[:2] for result in results.gather(results.librdkafka, [tests])], [("0001_a", "passed")])
            tests.write_text("0001_a\n0003_c\n")
            self.assertEqual(results.gather(results.librdkafka, [tests])[1][:2], ("0003_c", "failed"))
            tests.write_text("0001_a\n")
            tests.with_suffix(".json").write_text("{")
            self.assertEqual([result[:2] for result in results.gather(results.librdkafka, [tests])], [("0001_a", "failed")])


if __name__ == "__main__":
    ran = unittest.main(exit=False, verbosity=0).result
    failed = len(ran.failures) + len(ran.errors)
    print(f"test result: {'FAILED' if failed else 'ok'}. {ran.testsRun - failed} passed; {failed} failed; 0 ignored")
    sys.exit(1 if failed else 0)
