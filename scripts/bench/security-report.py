"""Prints the medians of bench/security.sh, and compares them with the goals.

usage: security-report.py RESULTS

Each line of the results has a system (`new` or `old`), a mode, a measurement and a value, separated
by tabs.
"""

import statistics
import sys

WRITTEN, READ = "written records/s", "read records/s"
P99, P99_OF_CONNECTED = "p99 at 2,000 records/s, ms", "the same while clients connect, ms"

# Description, measurement, the measurement by which it is divided, and the goal: a minimum or a maximum.
GOALS = [
    ("write with TLS, of plain", ("new", "tls", WRITTEN), ("new", "plain", WRITTEN), ">=", 0.85),
    ("read with TLS, of plain", ("new", "tls", READ), ("new", "plain", READ), ">=", 0.75),
    ("all clients log in at once, ms", ("new", "login", "all clients at once, ms"), None, "<=", 15_000),
    ("p99 while they do, of before", ("new", "login", P99_OF_CONNECTED), ("new", "login", P99), "<=", 2),
    ("authorization with 10,000 ACLs, us", ("new", "code", "authorization, us"), None, "<=", 2),
    ("authorization from the cache, us", ("new", "code", "cached authorization, us"), None, "<=", 0.1),
    ("all brokers apply a new ACL, ms", ("new", "acls", "new ACL, ms"), None, "<=", 1_000),
    ("all brokers apply a removed ACL, ms", ("new", "acls", "removed ACL, ms"), None, "<=", 1_000),
    ("a deleted user is disconnected, ms", ("new", "acls", "deleted user, ms"), None, "<=", 10_000),
]


def read_medians(path):
    values = {}
    with open(path) as lines:
        for line in lines:
            *key, value = line.rstrip("\n").split("\t")
            values.setdefault(tuple(key), []).append(float(value))
    return {key: statistics.median(samples) for key, samples in values.items()}


def print_medians(medians):
    print(f"\n{'mode':<6} {'median of':<36} {'old':>12} {'new':>12} {'new/old':>8} {'new/plain':>10}")
    for mode, measurement in dict.fromkeys(key[1:] for key in medians):
        old, new = (medians.get((system, mode, measurement)) for system in ("old", "new"))
        plain = medians.get(("new", "plain", measurement))
        number = lambda value: "-" if value is None else f"{value:,.2f}"
        ratio = lambda other: number(new / other if new is not None and other else None)
        print(
            f"{mode:<6} {measurement:<36} {number(old):>12} {number(new):>12} "
            f"{ratio(old):>8} {ratio(plain):>10}"
        )


def print_goals(medians):
    print(f"\n{'goal':<36} {'value':>12}")
    for description, key, base, sign, goal in GOALS:
        value, divisor = medians.get(key), medians.get(base) if base else 1
        if value is None or not divisor:
            print(f"{description:<36} {'-':>12}  {sign} {goal:,} not measured")
            continue
        value /= divisor
        is_met = value >= goal if sign == ">=" else value <= goal
        print(f"{description:<36} {value:>12,.2f}  {sign} {goal:,} {'met' if is_met else 'MISSED'}")


def main():
    medians = read_medians(sys.argv[1])
    print_medians(medians)
    print_goals(medians)


main()
