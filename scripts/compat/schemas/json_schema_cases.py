"""Prints JSON Schemas with documents and their verdicts, one case in each line.

suite        the official tests, from Debian's package json-schema-test-suite
pairs COUNT  a generated schema and a changed copy, with the verdicts of Python's jsonschema

A case is {"schemas": [...], "references": {NAME: SCHEMA}, "documents": [{"value", "valid": [...]}]}.
"""

import copy
import json
import random
import sys
import warnings
from pathlib import Path

import hypothesis
import jsonschema
from hypothesis_jsonschema import from_schema

SUITE = Path("/usr/share/json-schema-test-suite")
DRAFTS = {
    4: "http://json-schema.org/draft-04/schema#",
    6: "http://json-schema.org/draft-06/schema#",
    7: "http://json-schema.org/draft-07/schema#",
    2020: "https://json-schema.org/draft/2020-12/schema",
}
NAMES = ["a", "b", "ab", "c"]
SCALARS = [None, True, -1, 0, 1, 2, 3, 4, 1.5, "", "a", "b", "ab", "abc", "1"]
TYPES = ["object", "object", "array", "string", "number", "integer", "boolean", "null"]
# Hypothesis takes far longer than all other work.
HYPOTHESIS_EVERY = 40


def suite():
    remotes = SUITE / "remotes"
    references = {
        f"http://localhost:1234/{path.relative_to(remotes)}": json.loads(path.read_text())
        for path in sorted(remotes.rglob("*.json"))
    }
    for draft in (4, 6, 7):
        for path in sorted((SUITE / f"tests/draft{draft}").glob("*.json")):
            for group in json.loads(path.read_text()):
                schema = group["schema"]
                # A reference to a metaschema only requires an object or a boolean.
                if '"$ref": "http://json-schema.org/' in json.dumps(schema):
                    continue
                if isinstance(schema, dict):
                    schema = {"$schema": DRAFTS[draft], **schema}
                documents = [{"value": test["data"], "valid": [test["valid"]]} for test in group["tests"]]
                yield {"schemas": [schema], "references": references, "documents": documents}


def keywords(rng, draft, depth, kind):
    """Returns functions that generate the keywords for one type."""

    def inner():
        if rng.random() < 0.1:
            return {"$ref": "#"}
        return rng.random() < 0.5 if rng.random() < 0.15 else schema(rng, draft, depth - 1)

    def count():
        return rng.randint(0, 3)

    def names():
        return rng.sample(NAMES, rng.randint(1, 2))

    def same():
        return schema(rng, draft, depth - 1)

    def branches():
        return [same() for _ in range(rng.randint(1, 3))]

    is_new = draft == 2020
    limits = dict.fromkeys(["minimum", "maximum", "exclusiveMinimum", "exclusiveMaximum"], count)
    limits["multipleOf"] = lambda: rng.choice([0.5, 1, 2, 4])
    own = {
        "number": limits,
        "integer": limits,
        "string": {"minLength": count, "maxLength": count, "pattern": lambda: rng.choice(["^a", "b$", r"\d"])},
        "array": {
            # In draft 7, jsonschema fails on a boolean next to `additionalItems`.
            "items": inner if is_new else rng.choice([same, branches]),
            "prefixItems" if is_new else "additionalItems": branches if is_new else inner,
            "unevaluatedItems": inner,
            "contains": inner,
            "minItems": count,
            "maxItems": count,
            "uniqueItems": lambda: True,
        },
        "object": {
            "properties": lambda: {name: inner() for name in names()},
            "patternProperties": lambda: {rng.choice(["^a", "b$"]): inner()},
            "additionalProperties": lambda: rng.random() < 0.3 and inner(),
            "unevaluatedProperties": lambda: rng.random() < 0.3 and inner(),
            "required": names,
            "dependentRequired" if is_new else "dependencies": lambda: {rng.choice(NAMES): names()},
            "propertyNames": lambda: {"maxLength": 1},
            "maxProperties": count,
        },
    }.get(kind, {})
    common = {"type": lambda: rng.sample(TYPES[1:], 2), "enum": lambda: rng.sample(SCALARS, 3)}
    if depth > 0:
        common |= dict.fromkeys(["allOf", "anyOf", "oneOf"], branches)
        common |= dict.fromkeys(["not", "if", "then", "else"], same)
    return own if own and depth >= 0 and rng.random() < 0.75 else common


def change(rng, draft, depth, target):
    kind = target["type"] if isinstance(target.get("type"), str) else rng.choice(TYPES)
    keyword, generate = rng.choice(list(keywords(rng, draft, depth, kind).items()))
    target[keyword] = generate()


def schema(rng, draft, depth):
    result = {"type": rng.choice(TYPES)} if rng.random() < 0.8 else {}
    for _ in range(rng.randint(0, max(depth + 2, 0))):
        change(rng, draft, depth, result)
    return result


def subschemas(value):
    if isinstance(value, dict) and "$ref" not in value:
        yield value
        for keyword, inner in value.items():
            if keyword in ("properties", "patternProperties"):
                inner = list(inner.values())
            if not keyword.startswith("depend"):
                for item in inner if isinstance(inner, list) else [inner]:
                    yield from subschemas(item)


def changed(rng, draft, original):
    result = copy.deepcopy(original)
    for _ in range(rng.randint(1, 2)):
        target = rng.choice(list(subschemas(result)))
        if target and rng.random() < 0.5:
            del target[rng.choice(list(target))]
        else:
            change(rng, draft, 1, target)
    return result


def document(rng, depth, kind=None):
    kind = kind or rng.choice(["object", "array", "", "", ""])
    if depth and kind == "object":
        return {name: document(rng, depth - 1) for name in rng.sample(NAMES, rng.randint(0, 3))}
    if depth and kind == "array":
        return [document(rng, depth - 1) for _ in range(rng.randint(0, 3))]
    return rng.choice(SCALARS)


def valid_documents(source, seed):
    found = []

    @hypothesis.seed(seed)
    @hypothesis.settings(
        max_examples=10,
        database=None,
        deadline=None,
        phases=[hypothesis.Phase.generate],
        suppress_health_check=list(hypothesis.HealthCheck),
    )
    @hypothesis.given(from_schema(source))
    def collect(value):
        # Python's patterns give \d and $ another meaning outside of printable ASCII.
        if "\\" not in json.dumps(value):
            found.append(value)

    try:
        collect()
    except (hypothesis.errors.Unsatisfiable, hypothesis.errors.InvalidArgument):
        # The schema contradicts itself.
        pass
    return found


def pairs(count):
    for seed in range(count):
        rng = random.Random(seed)
        draft = 7 if seed % 2 == 0 else 2020
        first = schema(rng, draft, 2)
        schemas = [{"$schema": DRAFTS[draft], **it} for it in (first, changed(rng, draft, first))]
        values = [document(rng, 3, first.get("type") if index % 2 else None) for index in range(24)]
        if seed % HYPOTHESIS_EVERY == 0:
            # It cannot generate values of recursive schemas.
            values += [it for source in schemas if "$ref" not in str(source) for it in valid_documents(source, seed)]
        validators = [jsonschema.validators.validator_for(it)(it) for it in schemas]
        documents = [{"value": value, "valid": [it.is_valid(value) for it in validators]} for value in values]
        yield {"schemas": schemas, "references": {}, "documents": documents}


if __name__ == "__main__":
    warnings.simplefilter("ignore")
    for case in suite() if sys.argv[1] == "suite" else pairs(int(sys.argv[2])):
        print(json.dumps(case))
