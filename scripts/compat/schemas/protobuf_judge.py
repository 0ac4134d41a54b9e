"""Compares our Protobuf with protoc, Python's json_format and `buf breaking`.

Each line on standard output is a request in JSON, and the next line on standard input is our answer.
"""

import base64
import collections
import json
import pathlib
import random
import re
import subprocess
import sys
import tempfile

import grpc_tools
from google.protobuf import descriptor_pb2, descriptor_pool, json_format, message_factory, struct_pb2

import protobuf_files as files

INCLUDE = pathlib.Path(grpc_tools.__file__).parent / "_proto"

# The failures of `buf breaking` for which we may have no finding, and the reasons.
EXCEPTIONS = {
    "FIELD_SAME_ONEOF": "one field joins a new oneof, or its oneof is renamed or dissolved: no record changes",
    "FIELD_WIRE_COMPATIBLE_TYPE": "another enum has all values, or an enum becomes an integer that holds them",
}

# Our findings that answer a rule of buf. Each pair of files has only one change.
ANSWERS = {
    "ENUM_VALUE_NO_DELETE_UNLESS_NUMBER_RESERVED": ["ENUM_CONST_REMOVED"],
    "FIELD_NO_DELETE_UNLESS_NUMBER_RESERVED": ["FIELD_REMOVED_WITHOUT_RESERVED", "REQUIRED_FIELD_REMOVED"],
    "FIELD_SAME_ONEOF": ["ONEOF", "KIND"],
    "FIELD_WIRE_COMPATIBLE_CARDINALITY": ["LABEL", "KIND"],
    "FIELD_WIRE_COMPATIBLE_TYPE": ["KIND", "TYPE", "ENUM_CONST", "FIELD_NAME_CHANGED"],
    "FIELD_SAME_DEFAULT": ["KIND", "DEFAULT"],
    "MESSAGE_SAME_REQUIRED_FIELDS": ["REQUIRED", "LABEL", "KIND"],
    "RESERVED_MESSAGE_NO_DELETE": ["RESERVED_NUMBER_REMOVED"],
}

counts = collections.Counter()


def ask(**request):
    print(json.dumps(request), flush=True)
    answer = json.loads(sys.stdin.readline())
    assert "error" not in answer, (answer, request)
    return answer


def encoded(data):
    return base64.b64encode(data).decode()


def write_files(directory, texts):
    for index, text in texts.items():
        (pathlib.Path(directory) / f"{index}.proto").write_text(text, encoding="utf-8")


def protoc(texts):
    """Compiles files with different packages. Returns their descriptors, and a pool with the imports."""
    with tempfile.TemporaryDirectory() as directory:
        write_files(directory, texts)
        names = [f"{index}.proto" for index in texts]
        command = ["-m", "grpc_tools.protoc", "-I.", f"-I{INCLUDE}", "--include_imports", "-oout", *names]
        run = subprocess.run([sys.executable, *command], cwd=directory, capture_output=True, text=True)
        assert run.returncode == 0, run.stderr
        compiled = descriptor_pb2.FileDescriptorSet.FromString((pathlib.Path(directory) / "out").read_bytes())
    pool = descriptor_pool.DescriptorPool()
    for file in compiled.file:
        pool.Add(file)
    by_name = {file.name: file for file in compiled.file}
    return {index: by_name[f"{index}.proto"] for index in texts}, pool


def comparable(data):
    """Reads a descriptor without what its text omits, as Confluent's does: custom options, groups and orders."""
    file = descriptor_pb2.FileDescriptorProto.FromString(data)
    file.DiscardUnknownFields()
    file.ClearField("name")
    pending = [file]
    while pending:
        part = pending.pop()
        for field, value in part.ListFields():
            if field.name == "options" and not value.ListFields():
                part.ClearField("options")
            elif field.message_type and field.is_repeated:
                if field.name in ("field", "extension"):
                    value.sort(key=lambda it: (it.extendee, it.number))
                pending += value
        if isinstance(part, descriptor_pb2.FieldDescriptorProto):
            if part.type == part.TYPE_GROUP:
                part.type = part.TYPE_MESSAGE
            elif part.default_value and part.type in (part.TYPE_DOUBLE, part.TYPE_FLOAT):
                part.default_value = repr(float(part.default_value))
            elif part.default_value and part.type == part.TYPE_BYTES:
                part.default_value = repr(part.default_value.encode().decode("unicode_escape"))
    return file


def check_descriptors(texts, descriptors):
    printed = {}
    for index, text in texts.items():
        original = descriptors[index].SerializeToString()
        of_descriptor, of_text = ask(parse=encoded(original)), ask(parse=text)
        again = base64.b64decode(ask(parse=of_descriptor["stored"])["serialized"])
        assert comparable(again) == comparable(original), (text, of_descriptor["stored"])
        # The indexes of the text differ exactly if the entries must be explicit, which protoc refuses.
        is_explicit = "map_entry" in of_descriptor["stored"]
        assert (of_text["normal"] != of_descriptor["normal"]) == is_explicit, (text, of_descriptor["stored"])
        counts["files with explicit entries" if is_explicit else "files compiled again"] += 1
        if not is_explicit:
            printed[index] = of_descriptor["stored"]
        # A text keeps everything, but its groups move behind the messages, and an escape is a character.
        if not re.search(r"group |\\[23]", text):
            assert ask(parse=of_text["stored"])["normal"] == of_text["normal"], (text, of_text["stored"])
            counts["texts printed again"] += 1
    for index, again in protoc(printed)[0].items():
        original = descriptors[index].SerializeToString()
        assert comparable(again.SerializeToString()) == comparable(original), (texts[index], printed[index])


def check_records(rng, text, kind):
    for _ in range(3):
        record = kind()
        files.fill(rng, record)
        request = {"schema": text, "payload": encoded(record.SerializePartialToString())}
        if not record.IsInitialized():
            assert "required field" in ask(**request, json="{}")["invalid"], request
            counts["invalid records"] += 1
            continue
        theirs = json_format.MessageToJson(record)
        ours = ask(**request, json=theirs)
        assert json_format.Parse(ours["json"], kind()) == record, (request, ours)
        assert json.loads(ours["json"]).keys() == json.loads(theirs).keys(), (request, ours)
        assert kind.FromString(base64.b64decode(ours["payload"])) == record, (request, ours)
        counts["records"] += 1


def buf_failures(old, new):
    with tempfile.TemporaryDirectory() as directory:
        for name, texts in [("old", old), ("new", new)]:
            (pathlib.Path(directory) / name).mkdir()
            write_files(pathlib.Path(directory) / name, texts)
        config = json.dumps({"version": "v1", "breaking": {"use": ["WIRE"]}})
        command = ["buf", "breaking", "new", "--against", "old", "--config", config, "--error-format", "json"]
        run = subprocess.run(command, cwd=directory, capture_output=True, text=True)
    assert run.returncode == 100, run.stderr
    return [json.loads(line) for line in run.stdout.splitlines()]


def is_exception(rule, old, new):
    """Whether the one changed field is harmless for the reason in EXCEPTIONS."""
    pairs = [
        (before, after)
        for name, message in old["messages"].items()
        for before, after in zip(message["fields"], new["messages"][name]["fields"])
        if before != after
    ]
    if rule not in EXCEPTIONS or not pairs:
        return False
    before, after = pairs[0]
    if rule == "FIELD_WIRE_COMPATIBLE_TYPE":
        part = "type" if before["type"] != after["type"] else "key"
        return before[part] in ("E", "F") and after[part] in ("E", "int32", "int64")
    return before["label"] != after["label"]


def check_changes(rng, generated, texts):
    changed = {index: files.changed(rng, file) for index, file in generated.items()}
    new = {index: files.text(file, f"p{index}") for index, file in changed.items()}
    codes = {index: ask(old=texts[index], new=new[index]) for index in generated}
    failures = buf_failures({index: texts[index] for index in generated}, new)
    for failure in failures:
        index, rule = int(pathlib.Path(failure["path"]).stem), failure["type"]
        found = codes[index]["codes"]
        if any(answer in code for answer in ANSWERS[rule] for code in found):
            counts["failures of buf with a finding"] += 1
        else:
            assert is_exception(rule, generated[index], changed[index]), (failure, found, texts[index], new[index])
            counts[f"exceptions: {EXCEPTIONS[rule]}"] += 1


def main(count):
    rng = random.Random(1)
    texts = dict(enumerate(files.HAND_WRITTEN))
    check_descriptors(texts, protoc(texts)[0])
    # With `skip.known.types=false`, a client registers its own copies of the built-in files.
    for module in [descriptor_pb2, struct_pb2]:
        ask(parse=encoded(module.DESCRIPTOR.serialized_pb))
    for start in range(0, count, 500):
        generated = {index: files.random_file(rng) for index in range(start, min(start + 500, count))}
        texts = {index: files.text(file, f"p{index}") for index, file in generated.items()}
        descriptors, pool = protoc(texts)
        check_descriptors(texts, descriptors)
        for index, text in texts.items():
            check_records(rng, text, message_factory.GetMessageClass(pool.FindMessageTypeByName(f"p{index}.A")))
        check_changes(rng, generated, texts)
    print(json.dumps(counts, indent=2, sort_keys=True), file=sys.stderr)


main(int(sys.argv[1]))
