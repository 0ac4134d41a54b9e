"""Draws the samples of `dmq-lab age`.

usage: age_plot.py SAMPLES.tsv PICTURE.svg
"""

import csv
import io
import re
import sys
from collections import defaultdict
from pathlib import Path
from statistics import median

import matplotlib
from matplotlib.figure import Figure

# A point is the median of its samples. In two hours, it covers one round of faults.
POINTS = 60
# The subjects of a measure that are drawn: those with the highest values.
LINES = 8
COLUMNS = 3


def read(path):
    """Returns the samples as (seconds, value), by measure and subject."""
    measures = defaultdict(lambda: defaultdict(list))
    with open(path, newline="") as file:
        for row in csv.DictReader(file, delimiter="\t"):
            measures[row["measure"]][row["subject"]].append((float(row["seconds"]), float(row["value"])))
    return measures


def reduce(samples, step):
    """Returns the minutes and the values of the points."""
    buckets = defaultdict(list)
    for seconds, value in samples:
        buckets[seconds // step].append(value)
    return [(bucket + 0.5) * step / 60 for bucket in buckets], [median(values) for values in buckets.values()]


def draw(measures):
    end = max(samples[-1][0] for subjects in measures.values() for samples in subjects.values()) + 1
    rows = -(-len(measures) // COLUMNS)
    figure = Figure(figsize=(14, 2.5 * rows), layout="constrained")
    for index, measure in enumerate(sorted(measures, key=str.lower), start=1):
        axes = figure.add_subplot(rows, COLUMNS, index)
        lines = {subject: reduce(samples, end / POINTS) for subject, samples in measures[measure].items()}
        subjects = sorted(sorted(lines, key=lambda subject: -max(lines[subject][1]))[:LINES])
        for subject in subjects:
            axes.plot(*lines[subject], linewidth=1)
        axes.set_title(measure, fontsize=10, loc="left")
        axes.set_xlim(0, end / 60)
        axes.set_ylim(bottom=0)
        axes.locator_params(nbins=4)
        axes.tick_params(length=0, labelsize=8)
        axes.legend(axes.lines, subjects, fontsize=7, frameon=False, loc="upper left", bbox_to_anchor=(1, 1), handlelength=1)
    figure.supxlabel("minutes", fontsize=10)
    return figure


def main(samples, picture):
    matplotlib.rcParams["svg.fonttype"] = "none"
    matplotlib.rcParams["svg.hashsalt"] = "the same ids in each run"
    matplotlib.rcParams["font.sans-serif"] = ["DejaVu Sans"]
    svg = io.StringIO()
    draw(read(samples)).savefig(svg, format="svg", metadata={"Date": None, "Creator": None})
    # A tenth of a point is precise enough, and makes the file a third smaller.
    Path(picture).write_text(re.sub(r"(\.\d)\d{3,}", r"\1", svg.getvalue()))


if __name__ == "__main__":
    main(*sys.argv[1:])
