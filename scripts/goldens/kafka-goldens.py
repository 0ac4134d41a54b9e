#!/usr/bin/env python3
"""Generates crates/protocol/kafka-wire/tests/golden/messages.txt: messages of each API and version, encoded by
the independent codec `kio` (PyPI). Each line is `Api version side hex`. The same seed generates the
same file.

    python3 -m venv /tmp/kio && /tmp/kio/bin/pip install kio==0.6.5
    /tmp/kio/bin/python scripts/goldens/kafka-goldens.py
"""

import dataclasses
import datetime
import enum
import importlib
import io
import pathlib
import random
import re
import types
import typing
import uuid

from kio.index import schema_name_map
from kio.serial import entity_writer
from kio.static.constants import EntityType

ROOT = pathlib.Path(__file__).resolve().parents[2]
TABLE = ROOT / "crates/protocol/kafka-wire/src/messages/table.rs"
GOLDEN = ROOT / "crates/protocol/kafka-wire/tests/golden/messages.txt"
MESSAGES_PER_VERSION = 3
TEXTS = ["", "a", "orders", "größe", "x" * 40]


def value(kind, hint, rng):
    """Returns a random value for a field."""
    if typing.get_origin(hint) in (typing.Union, types.UnionType):
        inner = [arm for arm in typing.get_args(hint) if arm is not type(None)]
        # kio decodes a zero uuid and the time -1 as None. Null records are omitted, because kafka-wire
        # decodes them as no records.
        if kind != "records" and rng.random() < 0.3:
            return None
        return value(kind, inner[0], rng)
    if typing.get_origin(hint) is tuple:
        element = typing.get_args(hint)[0]
        return tuple(value(kind, element, rng) for _ in range(rng.choice([0, 1, 1, 2])))
    if dataclasses.is_dataclass(hint):
        return entity(hint, rng)
    if kind and kind.startswith("datetime"):
        ms = rng.choice([0, 1, 1_600_000_000_123])
        return datetime.datetime.fromtimestamp(0, datetime.UTC) + datetime.timedelta(milliseconds=ms)
    if kind and kind.startswith("timedelta"):
        return datetime.timedelta(milliseconds=rng.choice([0, 1, 30_000, 2**31 - 1]))
    if isinstance(hint, type) and issubclass(hint, enum.Enum):
        return rng.choice(list(hint))
    if hint is bool:
        return rng.random() < 0.5
    if hint is uuid.UUID:
        return uuid.UUID(int=rng.getrandbits(128))
    if kind in ("bytes", "records"):
        return rng.randbytes(rng.choice([0, 1, 20, 130]))
    if kind == "string":
        return rng.choice(TEXTS)
    if kind == "float64":
        return rng.choice([0.0, -1.5, 1_048_576.0])
    low, high = bounds(hint)
    return rng.choice([low, -1 if low < 0 else 0, 0, 1, 127, high])


def bounds(hint):
    while not hasattr(hint, "__low__"):
        hint = hint.__supertype__
    return hint.__low__, hint.__high__


def entity(cls, rng):
    """Returns a random structure. Half of the tagged fields have their default value."""
    hints = typing.get_type_hints(cls)
    values = {}
    for field in dataclasses.fields(cls):
        tagged = "tag" in field.metadata
        has_default = field.default is not dataclasses.MISSING
        if tagged and has_default and rng.random() < 0.5:
            values[field.name] = field.default
            continue
        hint = hints[field.name]
        chosen = value(field.metadata.get("kafka_type"), hint, rng)
        if tagged and chosen is None:
            # A tagged field cannot contain null. If the default is null, the field is absent.
            chosen = field.default if has_default else value(field.metadata.get("kafka_type"), hint, rng)
        values[field.name] = chosen
    return cls(**values)


def apis():
    """Returns the names and versions of the supported APIs."""
    for name, low, high in re.findall(r"/// (\w+), v(\d+) to v(\d+)\.", TABLE.read_text()):
        yield name, range(int(low), int(high) + 1)


def main():
    rng = random.Random(20261121)
    lines = []
    for name, versions in apis():
        snake = re.sub(r"(?<!^)(?=[A-Z])", "_", name).lower()
        for version in versions:
            known = schema_name_map.get(snake, {}).get(version)
            if known is None:
                print(f"kio has no {name} v{version}; run RandomGoldens.java")
                continue
            for side in (EntityType.request, EntityType.response):
                module, _, cls = known[side].partition(":")
                cls = getattr(importlib.import_module(module), cls)
                for _ in range(MESSAGES_PER_VERSION):
                    buffer = io.BytesIO()
                    entity_writer(cls)(buffer, entity(cls, rng))
                    lines.append(f"{name} {version} {side.name} {buffer.getvalue().hex()}".rstrip())
    GOLDEN.parent.mkdir(parents=True, exist_ok=True)
    GOLDEN.write_text("\n".join(lines) + "\n")
    print(f"{len(lines)} messages")


main()
