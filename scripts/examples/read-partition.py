#!/usr/bin/env python3
"""Reads the directory of a partition and prints its contents as JSON. The code is based only on
docs/develop/data-files.md.

usage: read-partition.py DIR

Needs Python without packages. Python can only decompress gzip; for the other codecs, the output
contains the headers of the batches. The exit code is 1 if the files do not match the page."""

import gzip
import json
import struct
import sys
from pathlib import Path

CODECS = {0: "none", 1: "gzip", 2: "snappy", 3: "lz4", 4: "zstd"}


def crc_table():
    for n in range(256):
        for _ in range(8):
            n = n >> 1 ^ (0x82F63B78 if n & 1 else 0)
        yield n


CRC_TABLE = list(crc_table())


def crc32c(data, crc=0):
    crc ^= 0xFFFFFFFF
    for byte in data:
        crc = crc >> 8 ^ CRC_TABLE[(crc ^ byte) & 0xFF]
    return crc ^ 0xFFFFFFFF


class Reader:
    def __init__(self, data):
        self.data, self.at = data, 0

    def take(self, length):
        if self.at + length > len(self.data):
            raise ValueError(f"{length} bytes at position {self.at} exceed the size of {len(self.data)}")
        self.at += length
        return self.data[self.at - length:self.at]

    def numbers(self, types):
        return struct.unpack(">" + types, self.take(struct.calcsize(">" + types)))

    def varint(self):
        raw = shift = 0
        while True:
            byte = self.take(1)[0]
            raw |= (byte & 0x7F) << shift
            shift += 7
            if not byte & 0x80:
                return raw >> 1 ^ -(raw & 1)

    def nullable(self):
        length = self.varint()
        return None if length == -1 else self.take(length).hex()

    def list_of(self, read_entry):
        return [read_entry() for _ in range(self.numbers("I")[0])]


def derived_state(reader):
    def producer():
        names = ["producerId", "epoch", "coordinatorEpoch", "lastTimestampMs", "openTransaction"]
        state = dict(zip(names, reader.numbers("qhiqq")))
        state["openTransaction"] = None if state["openTransaction"] == -1 else state["openTransaction"]
        names = ["firstSequence", "lastSequence", "baseOffset", "lastOffset", "timestampMs"]
        return state | {"batches": reader.list_of(lambda: dict(zip(names, reader.numbers("iiqqq"))))}

    derived = {
        "leaderEpochs": reader.list_of(lambda: dict(zip(["epoch", "startOffset"], reader.numbers("iq")))),
        "producers": reader.list_of(producer),
        "openTransactions": reader.list_of(lambda: reader.numbers("qq")),
        "endedTransactions": reader.list_of(lambda: reader.numbers("qq")),
        "abortedTransactions": reader.list_of(
            lambda: dict(zip(["producerId", "firstOffset", "lastOffset"], reader.numbers("qqq")))),
    }
    if reader.at != len(reader.data):
        raise ValueError("bytes follow the derived state")
    return derived


def open_checked(path, magic):
    data = path.read_bytes()
    covered = data[12:] if magic[7] == 1 else magic + data[12:]
    if data[:8] != magic or struct.unpack(">I", data[8:12])[0] != crc32c(covered):
        raise ValueError(f"{path.name}: the magic or the checksum is wrong")
    return Reader(data[12:])


def checkpoint(path):
    # In a new log, the file is empty, and all numbers are 0.
    reader = open_checked(path, b"dmqlog\0\3") if path.stat().st_size else Reader(bytes(69))
    state, log_start, recovery_point = reader.numbers("bqq")
    missing = reader.list_of(lambda: reader.numbers("qq"))
    incarnation, = reader.numbers("I")
    sections = [reader.take(max(0, *reader.numbers("i"))) for _ in range(6)]
    listed, _cleaned, swap, _unapplied, reason, _owner = sections
    if reason:
        raise ValueError(f"the log is inconsistent: {reason.decode()}")
    bases = Reader(swap[1:])
    return {"state": ["OPEN", "CLEAN", "EMPTYING", "EMPTYING", "OPEN"][state], "logStart": log_start,
            "recoveryPoint": recovery_point, "missing": missing, "incarnation": incarnation,
            "segments": {base: (size, check) for base, size, check in struct.iter_unpack(">qII", listed)},
            "swap": [bases.list_of(lambda: bases.numbers("q")[0]) for _ in range(2)] if swap else None,
            "knowledge": derived_state(reader)}


def records(header, payload):
    reader = Reader(payload)
    found = []
    for _ in range(header["recordCount"]):
        end = reader.varint() + reader.at
        reader.take(1)
        timestamp = header["baseTimestampMs"] + reader.varint()
        record = {"offset": header["baseOffset"] + reader.varint(),
                  "timestampMs": header["maxTimestampMs"] if header["attributes"] & 8 else timestamp,
                  "key": reader.nullable(), "value": reader.nullable(), "headers": []}
        for _ in range(reader.varint()):
            record["headers"].append([reader.take(reader.varint()).hex(), reader.nullable()])
        if reader.at != end:
            raise ValueError(f"the length of the record at offset {record['offset']} is wrong")
        found.append(record)
    if reader.at != len(payload):
        raise ValueError("bytes follow the last record")
    return found


HEADER = ["baseOffset", "length", "leaderEpoch", "magic", "crc", "attributes", "lastOffsetDelta", "baseTimestampMs",
          "maxTimestampMs", "producerId", "producerEpoch", "baseSequence", "recordCount"]


def layout(directory, stored):
    """Returns the files of all valid segments by base offset. A pending swap is applied."""
    def files(base, use_new):
        found = {}
        for suffix in ("log", "frames"):
            names = [f"{base:020}.{suffix}"]
            names = [names[0] + ".new"] + names if use_new else names
            found[suffix] = next((directory / name for name in names if (directory / name).exists()), None)
        return found

    removed, new = stored["swap"] or ([], [])
    bases = {int(path.stem) for path in directory.glob("*.log")} - set(removed) | set(new)
    return {base: files(base, base in new) for base in sorted(bases)
            if base in stored["segments"] or base >= stored["recoveryPoint"]}


def journal_entries(path):
    """Yields the intact entries of a journal file, with their batches."""
    data, salt, at = path.read_bytes(), bytes.fromhex(path.stem.split("-")[1]), 0
    while at + 512 <= len(data):
        found, crc, size, count = struct.unpack_from(">8sIII", data, at)
        position = at + 36 + 56 * count
        if found != salt or crc != crc32c(data[at + 12:position]):
            at += 512
            continue
        for *entry, length, crc in struct.iter_unpack(">16s4xIqqqII", data[at + 36:position]):
            if crc == crc32c(data[position:position + length]):
                yield *entry, data[position:position + length]
            position += length
        at += size


def journaled(directory, recovery_point, current):
    """Returns the batches that the journal has for a log, by segment and by the end before them."""
    metadata = directory / "partition.metadata"
    text = metadata.read_text(errors="replace") if metadata.exists() else ""
    found = {}
    for path in sorted((directory.resolve().parent / "journal").glob("*.journal")):
        for log_id, incarnation, base, start, end, batches in journal_entries(path):
            if log_id.hex() in text and incarnation == current and end > recovery_point:
                found.setdefault(base, {})[start] = batches
    return found


def segment(base, files, next_base, copies, listed):
    """Returns the batches of a segment. Each batch must match its frame, if it has one."""
    path, frames_path = files["log"], files["frames"]
    data = bytearray(path.read_bytes() if path.exists() else b"")
    frames = frames_path.read_bytes() if frames_path else b""
    batches, at, chain, end = [], 0, 0, base
    is_as_listed = listed == (0, 0)
    while at < len(data) or end in copies:
        if end in copies:
            data[at:at + len(copies[end])] = copies[end]
        header = dict(zip(HEADER, struct.unpack_from(">qiibIhiqqqhii", data, at)))
        size, crc = header["length"] + 12, header["crc"]
        batch = data[at:at + size]
        if header["magic"] != 2 or len(batch) < size or crc != crc32c(batch[21:]) or header["baseOffset"] < end:
            raise ValueError(f"{path.name}: no valid batch at position {at}")
        chain = crc32c(batch[:61], chain)
        end = header["baseOffset"] + header["lastOffsetDelta"] + 1
        if next_base is not None and end > next_base:
            raise ValueError(f"{path.name}: the batch at position {at} overlaps the next segment")
        entry, number = frames[32 * len(batches):][:32], len(batches)
        if entry:
            position, length, last, _durable, _time, check, own = struct.unpack(">IIIIqII", entry)
            position = position if number else 0
            place = b"frame v1" + struct.pack(">qI", base, number)
            if own != crc32c(place + entry[:28]) or (position, length) != (at, size) or check != chain \
                    or base + last != end - 1:
                raise ValueError(f"{frames_path.name}: entry {number} does not match the batch at position {at}")
        header["compression"] = CODECS[header["attributes"] & 7]
        header["framed"] = bool(entry)
        if header["compression"] in ("none", "gzip"):
            payload = batch[61:] if header["compression"] == "none" else gzip.decompress(batch[61:])
            header["records"] = records(header, payload)
        batches.append(header)
        at += size
        is_as_listed |= listed == (at, chain)
    if not is_as_listed:
        raise ValueError(f"{path.name}: the checkpoint lists other batches")
    if len(frames) > 32 * len(batches):
        raise ValueError(f"{frames_path.name}: more entries than batches")
    return {"baseOffset": base, "endOffset": end, "batches": batches}


def main(directory):
    found = {"checkpoint": checkpoint(directory / "checkpoint"), "segments": [], "lost": [], "snapshots": {}}
    found["lost"] = [list(missing) for missing in found["checkpoint"]["missing"]]
    segments = layout(directory, found["checkpoint"]) if found["checkpoint"]["state"] != "EMPTYING" else {}
    copies = journaled(directory, found["checkpoint"]["recoveryPoint"], found["checkpoint"]["incarnation"])
    lost_files = {base: {"log": directory / f"{base:020}.log", "frames": None} for base in copies}
    segments = dict(sorted((lost_files | segments).items()))
    expected = found["checkpoint"]["logStart"]
    for (base, files), next_base in zip(segments.items(), [*list(segments)[1:], None]):
        if base > expected and not any(start <= expected and base <= end for start, end in found["lost"]):
            found["lost"].append([expected, base])
        listed = found["checkpoint"]["segments"].get(base, (0, 0))
        found["segments"].append(segment(base, files, next_base, copies.get(base, {}), listed))
        expected = max(expected, found["segments"][-1]["endOffset"])
    for path in sorted(directory.glob("*.snapshot")):
        found["snapshots"][str(int(path.stem))] = derived_state(open_checked(path, b"dmqsnp\0\1"))
    json.dump(found, sys.stdout)


if __name__ == "__main__":
    try:
        main(Path(sys.argv[1]))
    except ValueError as error:
        sys.exit(f"{sys.argv[1]}: {error}")
