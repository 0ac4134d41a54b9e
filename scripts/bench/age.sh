#!/usr/bin/env bash
# Runs `dmq-lab age`, and plots its samples, also if the run fails.
#
# usage: scripts/bench/age.sh [OPTION...]        `dmq-lab age --help` lists the options
#
# Writes samples.tsv, report.txt and age.svg to the directory in OUT, by default target/age. DMQ_LAB
# and DMQ are the paths of the programs. docs/develop/lab.md describes the method.
#
# Needs Linux, Postgres, and python3 with venv.
set -euo pipefail
cd "$(dirname "$0")/../.."

python=target/bench-venv/bin/python
if ! "$python" -c "import matplotlib" 2>/dev/null; then
    python3 -m venv target/bench-venv
    "$python" -m pip install --quiet --disable-pip-version-check matplotlib==3.11.2
fi
out=${OUT:-target/age}
mkdir -p "$out"
rm -f "$out/samples.tsv" "$out/age.svg"
status=0
"${DMQ_LAB:-target/release/dmq-lab}" age --samples "$out/samples.tsv" "$@" | tee "$out/report.txt" || status=$?
if [[ -f "$out/samples.tsv" ]]; then
    "$python" -B scripts/bench/age_plot.py "$out/samples.tsv" "$out/age.svg"
fi
exit "$status"
