"""Protobuf files and records for protobuf_judge.py."""

import copy
import struct

from google.protobuf.descriptor import FieldDescriptor

KEYS = "int32 int64 uint32 uint64 sint32 sint64 fixed32 fixed64 sfixed32 sfixed64 bool string".split()
SCALARS = KEYS + ["bytes", "float", "double"]
WELL_KNOWN = ["Timestamp", "Duration", "Int64Value", "BytesValue", "Struct"]

HAND_WRITTEN = [
    r'''syntax = "proto2"; package options;
    import "google/protobuf/descriptor.proto"; import public "google/protobuf/empty.proto";
    option java_package = "a\"b\\c\n\x01ä"; option optimize_for = CODE_SIZE; option (ratio) = 1e-7;
    message Rule {
      optional string text = 1; repeated sint64 limits = 2; optional Rule next = 3; optional Level level = 4;
      optional bytes raw = 5; optional double most = 6; optional group Part = 7 { optional bool on = 1; }
      extensions 100 to 199;
    }
    enum Level { option allow_alias = true; HIGH = 2; LOW = -1 [(label) = "low"]; TOP = 2; reserved 5 to max; }
    extend Rule { optional uint64 extra = 100; }
    extend google.protobuf.FileOptions { optional float ratio = 50000; }
    extend google.protobuf.FieldOptions { optional Rule rule = 50000; repeated string tags = 50001; }
    extend google.protobuf.OneofOptions { optional bool needed = 50000; }
    extend google.protobuf.EnumValueOptions { optional string label = 50000; }
    extend google.protobuf.MethodOptions { optional Level level = 50000; }
    message Uses {
      option deprecated = true;
      optional int32 a = 1 [(rule) = { text: "x" limits: [1, -2] next { level: LOW raw: "\377\0" most: -inf }
        Part { on: true } [options.extra]: 18446744073709551615 }, (tags) = "b", (tags) = "a"];
      optional int32 b = 2 [(rule).next.text = "deep", json_name = "B b"];
      oneof choice { option (needed) = false; string c = 3 [ctype = CORD]; }
    }
    service Rules {
      option deprecated = true;
      rpc Get(Rule) returns (google.protobuf.Empty) { option (level) = HIGH; }
      rpc Watch(stream Rule) returns (stream Rule);
    }''',
    r'''syntax = "proto2";
    message Defaults {
      optional string s = 1 [default = "it's \"ä\"\t"]; optional bytes b = 2 [default = "\a\xff'\"\\\0"];
      optional float f = 3 [default = 0.1]; optional double d = 4 [default = -inf];
      optional double n = 5 [default = nan]; optional double big = 6 [default = 1e300];
      optional sint64 i = 7 [default = -0x10]; optional E e = 8 [default = B]; optional bool t = 9 [default = true];
      repeated int32 packed = 10 [packed = true];
      enum E { A = 1; B = 2; reserved -3, 7 to 9; reserved "C"; }
      reserved 20, 30 to 39; reserved "old"; extensions 100, 200 to max;
    }
    message Groups {
      message Before {}
      repeated group First = 1 { optional group Inner = 1 {} }
      message Between {}
      oneof choice { int32 n = 2; group Second = 3 {} }
      extend Defaults { optional group Third = 100 {} }
      message After {}
    }
    extend Defaults { repeated group Outer = 200 {} }
    message Last {}''',
    '''syntax = "proto3"; package a.b;
    message Outer { map<string, string> m = 1; message Inner { map<int32, Inner> by_id = 1; } }
    message message { message a { int32 b = 1; } .a.b.Outer outer = 1; optional a _hidden = 2; }''',
]


def random_field(rng, syntax, number, types):
    return {
        "number": number,
        "name": rng.choice(["f", "some_field_", "Mixed_caseName"]) + str(number),
        "type": rng.choice(rng.choice([SCALARS, SCALARS, types])),
        "label": random_label(rng, syntax),
        "key": rng.choice(KEYS),
        "option": rng.choice(["", "", "", " [deprecated = true]", f' [json_name = "j{number}"]']),
    }


def random_label(rng, syntax):
    single = ["", "optional"] if syntax == "proto3" else ["optional", "optional", "required"]
    return rng.choice(single * 2 + ["repeated", "map", "oneof first", "oneof second"])


def random_file(rng):
    """Returns messages by name. A name with a dot is nested."""
    syntax = rng.choice(["proto2", "proto3"])
    names = ["A"] + [name for name in ["B", "A.C", "A.D"] if rng.random() < 0.5]
    types = names + ["E", "F", "google.protobuf." + rng.choice(WELL_KNOWN)]
    messages = {}
    for name in names:
        numbers = rng.sample(list(range(1, 12)) + [536870911], rng.randrange(7))
        messages[name] = {
            "fields": [random_field(rng, syntax, number, types) for number in numbers],
            "reserved": rng.choice([[], [15]]),
            "nested_first": rng.random() < 0.5,
        }
    return {"syntax": syntax, "types": types, "messages": messages, "values": [0, 1, -2]}


def changed(rng, old):
    """Returns a copy with one change."""
    new = copy.deepcopy(old)
    message = rng.choice(list(new["messages"].values()))
    fields = message["fields"]
    other = random_field(rng, new["syntax"], 15, new["types"])
    change = rng.choice(["type", "type", "label", "label", "key", "name", "remove", "add", "enum"])
    if change == "add" or not fields:
        fields.append(other)
        message["reserved"] = []
    elif change == "remove":
        message["reserved"] += rng.choice([[], [fields[-1]["number"]]])
        fields.pop()
    elif change == "enum":
        new["values"].pop()
    else:
        rng.choice(fields)[change] = other[change]
    return new


def message_text(file, name):
    message = file["messages"][name]
    lines, oneofs = [], {}
    for field in message["fields"]:
        rest = f"{field['name']} = {field['number']}{field['option']};"
        if field["label"] == "map":
            lines.append(f"map<{field['key']}, {field['type']}> {rest}")
        elif field["label"].startswith("oneof"):
            oneofs.setdefault(field["label"], []).append(f"{field['type']} {rest}")
        else:
            lines.append(f"{field['label']} {field['type']} {rest}")
    lines += [f"{oneof} {{ {' '.join(members)} }}" for oneof, members in oneofs.items()]
    lines += [f"reserved {number};" for number in message["reserved"]]
    nested = [message_text(file, inner) for inner in file["messages"] if inner.startswith(name + ".")]
    body = nested + lines if message["nested_first"] else lines + nested
    return "\n".join([f"message {name.split('.')[-1]} {{", *body, "}"])


def text(file, package):
    imports = [f'import "google/protobuf/{name}.proto";' for name in ["timestamp", "duration", "wrappers", "struct"]]
    values = " ".join(f"E{abs(number)} = {number};" for number in file["values"])
    return "\n".join([
        f'syntax = "{file["syntax"]}"; package {package};',
        *imports,
        *(message_text(file, name) for name in file["messages"] if "." not in name),
        f"enum E {{ {values} }} enum F {{ F0 = 0; }}",
    ])


def random_scalar(rng, field):
    def edge(low, high):
        return rng.choice([0, 1, low, high, rng.randint(low, high)])

    return {
        FieldDescriptor.CPPTYPE_INT32: lambda: edge(-(2**31), 2**31 - 1),
        FieldDescriptor.CPPTYPE_INT64: lambda: edge(-(2**63), 2**63 - 1),
        FieldDescriptor.CPPTYPE_UINT32: lambda: edge(0, 2**32 - 1),
        FieldDescriptor.CPPTYPE_UINT64: lambda: edge(0, 2**64 - 1),
        FieldDescriptor.CPPTYPE_BOOL: lambda: rng.random() < 0.5,
        FieldDescriptor.CPPTYPE_ENUM: lambda: rng.choice(field.enum_type.values).number,
        FieldDescriptor.CPPTYPE_FLOAT: lambda: rng.choice([0.0, 0.1, float("-inf"), rng.uniform(-1e9, 1e9)]),
        FieldDescriptor.CPPTYPE_DOUBLE: lambda: struct.unpack("d", struct.pack("Q", edge(0, 0x7FF << 52)))[0],
        FieldDescriptor.CPPTYPE_STRING: lambda: (
            rng.randbytes(rng.randrange(5)) if field.type == field.TYPE_BYTES else rng.choice(["", "a", 'ä"\n😀'])
        ),
    }[field.cpp_type]()


def fill(rng, message, depth=0):
    """Sets random fields. A recursive message can lack required ones."""
    message.SetInParent()
    name = message.DESCRIPTOR.full_name
    if name in ("google.protobuf.Timestamp", "google.protobuf.Duration"):
        message.FromNanoseconds(rng.randint(-(10**10), 10**10) * 10 ** rng.randrange(10))
    elif name == "google.protobuf.Struct":
        message.update({"list": [None, rng.random(), "x", {"b": False}], "": {}})
    elif depth < 3:
        for field in message.DESCRIPTOR.fields:
            if field.is_required or rng.random() < 0.7:
                fill_field(rng, message, field, depth + 1)


def fill_field(rng, message, field, depth):
    target = getattr(message, field.name)
    for _ in range(rng.randrange(4) if field.is_repeated else 1):
        if field.message_type and field.message_type.GetOptions().map_entry:
            key, value = field.message_type.fields
            if value.message_type:
                fill(rng, target[random_scalar(rng, key)], depth)
            else:
                target[random_scalar(rng, key)] = random_scalar(rng, value)
        elif field.message_type:
            fill(rng, target.add() if field.is_repeated else target, depth)
        elif field.is_repeated:
            target.append(random_scalar(rng, field))
        else:
            setattr(message, field.name, random_scalar(rng, field))
