"""Draws the medians of the runs."""

import matplotlib
from matplotlib.figure import Figure

from report import P50, P99, number

SYSTEMS = {"kafka": ("Kafka, without fsync", "#8c8c8c"), "dmq": ("DistributedMQ, with fsync", "#1f6fb2")}
BY_WORKLOAD = {
    P50: "end to end p50, ms",
    P99: "end to end p99, ms",
    "recordsPerSecond": "records/s",
    "diskWritesPerSecond": "disk writes/s",
    "serverCores": "CPU cores",
}
BY_PARTITIONS = {
    "readySeconds": "creation until all have a record, s",
    "idleCores": "idle CPU cores",
    "idleRssMiB": "largest process, MiB",
    P99: "p99 of steady, ms",
    "restartSeconds": "restart until in sync, s",
}

# The picture of the README: workload, field and title.
OVERVIEW = [
    ("steady", P99, "Latency p99, ms (lower is better)\n6 partitions, 5,000 records/s"),
    ("keyed", P99, "Latency p99, ms (lower is better)\n300 partitions with keys, 5,000 records/s"),
    ("steady", "largestRssMiB", "Largest process, MiB (lower is better)\n6 partitions, 5,000 records/s"),
    ("steady", "diskWritesPerSecond", "Disk writes/s (lower is better)\n6 partitions, 5,000 records/s"),
    ("bulk", "recordsPerSecond", "Records/s (higher is better)\n6 partitions, full speed"),
    ("keyed-max", "recordsPerSecond", "Records/s (higher is better)\n300 partitions with keys, full speed"),
    ("lz4", "recordsPerSecond", "Records/s (higher is better)\n6 partitions, lz4, full speed"),
    ("zstd", "recordsPerSecond", "Records/s (higher is better)\n6 partitions, zstd, full speed"),
]


def overview(results):
    figure = Figure(figsize=(12, 3.4), layout="constrained")
    for axes, (workload, field, title) in zip(figure.subplots(2, 4).flat, OVERVIEW):
        for row, (system, (label, color)) in enumerate(SYSTEMS.items()):
            if values := results.values(system, workload, field):
                median = results.median(system, workload, field)
                axes.barh(row, median, height=0.75, color=color, label=label)
                axes.plot([min(values), max(values)], [row, row], color="black", linewidth=1, marker="|")
                axes.annotate(number(median), (max(values), row), (6, 0), textcoords="offset points", va="center")
        axes.set_title(title, fontsize=9.5, loc="left")
        axes.set_ylim(1.9, -0.5)
        axes.margins(x=0.35)
        axes.axis("off")
    figure.legend(*figure.axes[0].get_legend_handles_labels(), loc="outside lower center", ncols=2, frameon=False)
    return figure


def bars(axes, results, names, field):
    for index, (system, (label, color)) in enumerate(SYSTEMS.items()):
        rows = [(row, value) for row, name in enumerate(names) if (value := results.median(system, name, field))]
        if rows:
            positions, values = [row + 0.4 * index - 0.2 for row, _ in rows], [value for _, value in rows]
            drawn = axes.barh(positions, values, height=0.4, color=color, label=label)
            axes.bar_label(drawn, [number(value) for value in values], padding=2, fontsize=8)
    axes.set_yticks(range(len(names)), names)
    axes.set_ylim(len(names) - 0.5, -0.5)
    axes.margins(x=0.25)
    axes.label_outer()


def curves(axes, results, names, field):
    for system, (label, color) in SYSTEMS.items():
        points = [(results.median(system, name, "partitions"), results.median(system, name, field)) for name in names]
        if points := [point for point in points if None not in point]:
            axes.plot(*zip(*points), marker="o", color=color, label=label)
    axes.set_xlabel("partitions")
    axes.set_ylim(bottom=0)


def draw(results, directory):
    matplotlib.rcParams["svg.fonttype"] = "none"
    matplotlib.rcParams["svg.hashsalt"] = "the same ids in each run"
    metadata = {"Date": None, "Creator": None}
    if all(results.values("dmq", workload, field) for workload, field, _ in OVERVIEW):
        overview(results).savefig(directory / "overview.svg", metadata=metadata)
    having = lambda field: [name for name in results.workloads() if results.values("dmq", name, field)]
    pictures = [("workloads", bars, BY_WORKLOAD, "recordsPerSecond"), ("partitions", curves, BY_PARTITIONS, "partitions")]
    for file, plot, fields, required in pictures:
        if not (names := having(required)):
            continue
        figure = Figure(figsize=(14, 2 + 0.35 * len(names)), layout="constrained")
        for axes, (field, title) in zip(figure.subplots(ncols=len(fields)), fields.items()):
            plot(axes, results, names, field)
            axes.set_title(title, fontsize=10)
        figure.legend(*figure.axes[2].get_legend_handles_labels(), loc="outside lower center", ncols=2)
        figure.savefig(directory / f"{file}.svg", metadata=metadata)
