"""Holds docs/schema/x-dacapo.json to the reader of compose files and to the manual. `mod.rs` starts it, and runs the reader.

Schema and reader get the same files, and must agree on each. The keys and values that are tried are all words that either side
spells out: those of the schema, and the string literals of the reader's source. So a word that only one side knows is found.
"""

import json
import os
import re
import sys
import textwrap
from collections.abc import Callable, Iterator
from pathlib import Path
from typing import Any

import jsonschema
import yaml

Map = dict[str, Any]
Problems = Iterator[str]

ROOT = Path(__file__).resolve().parents[5]
SCHEMA = json.loads((ROOT / "docs/schema/x-dacapo.json").read_text("utf-8"))
DEFINITIONS = SCHEMA["definitions"]
VALIDATOR = jsonschema.Draft7Validator(SCHEMA)

READER = [
    "sim/programs/src/compose/*.rs",
    "sim/programs/src/checkers/mod.rs",
    "sim/programs/src/warning.rs",
    "sim/harness/src/plans/fault/family.rs",
    "sim/harness/src/plans/plan/date.rs",
]

# Without it, only keys that take a list get each value in one, and only keys with a choice of names get all known words.
IS_THOROUGH = "DACAPO_THOROUGH" in os.environ

RUNNABLE = {"command": "sh"}
FINDING = {"property": "orders_stay", "message": "order * is gone", "reason": "known"}


def in_project(entries: object) -> Map:
    return {"services": {"app": RUNNABLE}, "x-dacapo": entries}


def in_service(entries: object) -> Map:
    return {"services": {"app": RUNNABLE | {"x-dacapo": entries}}}


# For each map of the schema, a valid file that has these entries there.
PLACES: dict[str, Callable[[Map], Map]] = {
    "project": in_project,
    "service": in_service,
    "test": lambda entries: in_project({"test": entries}),
    "client": lambda entries: in_project({"clients": {"client": RUNNABLE | entries}}),
    "acceptance": lambda entries: in_project({"accept": [FINDING | entries]}),
}

HEADINGS = {
    "project": "Keys of the project",
    "service": "Keys of a service",
    "test": "Keys of the test",
    "client": "Keys of a client",
    "acceptance": "Keys of an accepted finding",
}

# Every key gets each of these.
VALUES: list[object] = [
    *(None, True, False, "Yes", "OFF", "", " ", "*", "sh", "two words", "é"),
    *(-1, 0, 1, 1.5, "2", 63, 101, 65_535, 65_536, 999_999, 1_000_000),
    *("1s", "1500ms", "1.5m", ".5h", "720h", "30 s", "1d", "1m30s", "-5s"),
    *("1979-12-31", "1980-01-01", "2199-12-31", "2200-01-01", "2030-06-01T12:00:00Z", "2030-06-01 12:00+01:00", "2030-06-01T12:00"),
    *("/health", "a.example", "*.a.example", "a.*.example", "https://a.example", "a.example:443", "a" * 55, "a" * 56),
    *("pause", "pause of app", "pause at app", "pause,reset", "set"),
    *([], ["sh", "-c", 1], ["sh"] * 24, ["sh"] * 25, {}, {"unknown": "sh"}, {"a b": "sh"}, {"c": ["sh"]}, {"c": [["sh"]]}),
    *({"c" * 64: "sh"}, {"c" * 65: "sh"}, RUNNABLE, FINDING),
    *({key: value for key, value in FINDING.items() if key != missing} for missing in FINDING),
]

# The mistakes that the manual says only the reader finds.
BEYOND_THE_SCHEMA = [
    in_service({"port": "${DACAPO_UNSET:-http}"}),
    PLACES["client"]({"restart": "sometimes"}),
    in_project({"lasting": "721h"}),
    in_service({"port": "65536"}),
    in_project({"date": "2030-02-30"}),
    in_service({"stands_in_for": "192.0.2.1"}),
    in_service({"command": "no-such-command"}),
    in_service({"command": "sh '"}),
    in_project({"clients": {"app": "sh"}}),
]

# The reader looks for a service's program after it has accepted the service's keys.
NO_PROGRAM = re.compile(r"which is not in PATH|has no command")


def reader_error(file: Map) -> str | None:
    print(json.dumps(json.dumps(file)), flush=True)
    error: str | None = json.loads(input())
    return error


def schema_error(file: object) -> str | None:
    return next((f"{error.json_path}: {error.message}" for error in VALIDATOR.iter_errors(file)), None)


def disagreement(file: Map) -> Problems:
    of_reader, of_schema = reader_error(file), schema_error(file)
    if of_reader and NO_PROGRAM.search(of_reader):
        of_reader = None
    if bool(of_reader) != bool(of_schema):
        yield f"only the {'reader' if of_reader else 'schema'} refuses {json.dumps(file)}: {of_reader or of_schema}"


def known_words() -> list[str]:
    """The words in quotation marks, and the alternatives of the schema's patterns."""
    texts = [json.dumps(SCHEMA)]
    for pattern in READER:
        files = list(ROOT.glob(pattern))
        assert files, f"{pattern} has moved"
        texts += [file.read_text("utf-8") for file in files]
    return sorted(set(re.findall(r'(?<=["(|^])[a-z][a-z0-9_-]*(?=["|$]|\)[$(])', "\n".join(texts))))


def keys() -> Problems:
    jsonschema.Draft7Validator.check_schema(SCHEMA)
    assert set(PLACES) == {name for name, definition in DEFINITIONS.items() if "properties" in definition}
    words = known_words()
    for place in PLACES.values():
        assert reader_error(place({})) is None and reader_error(place({"unknown": None})) is not None
        for word in words:
            yield from disagreement(place({word: None}))


def accepts_any(place: Callable[[Map], Map], key: str, samples: list[object]) -> bool:
    return any(not schema_error(place({key: sample})) for sample in samples)


def values() -> Problems:
    words = known_words()
    for name, place in PLACES.items():
        for key in DEFINITIONS[name]["properties"]:
            tried = list(VALUES)
            if IS_THOROUGH or accepts_any(place, key, [[], ["sh"]]):
                tried += [[value] for value in VALUES]
            if not accepts_any(place, key, ["any-word"]) and (IS_THOROUGH or accepts_any(place, key, ["pause", "set", "once"])):
                tried += words
            for value in tried:
                yield from disagreement(place({key: value}))
            good_texts = (value for value in tried if isinstance(value, str) and not reader_error(place({key: value})))
            if (good := next(good_texts, None)) is not None:
                yield from disagreement(place({key: f"${{DACAPO_UNSET:-{good}}}"}))
    for value in VALUES:
        yield from disagreement(in_project(value))
        yield from disagreement(in_service(value))
    for file in BEYOND_THE_SCHEMA:
        if schema_error(file) or not reader_error(file):
            yield f"the manual says that only the reader refuses {json.dumps(file)}"


class Loader(yaml.SafeLoader):
    """Reads YAML as an editor does: dates are strings, and Compose's tags such as `!reset` change nothing."""

    def without_tag(self, node: yaml.Node) -> object:
        if isinstance(node, yaml.MappingNode):
            return self.construct_mapping(node)
        return self.construct_sequence(node) if isinstance(node, yaml.SequenceNode) else node.value


for tag in ("!reset", "!override", "tag:yaml.org,2002:timestamp"):
    Loader.add_constructor(tag, Loader.without_tag)


def examples(page: str) -> list[str]:
    blocks = re.findall(r"```ya?ml\n(.*?)```", page, re.DOTALL)
    return [textwrap.dedent(block) for block in blocks if "x-dacapo:" in block]


def compose_texts() -> Iterator[tuple[Path, str]]:
    """The repository's YAML files and blocks that have `x-dacapo`."""
    for folder, below, names in os.walk(ROOT):
        below[:] = [name for name in below if name not in ("target", "node_modules") and not name.startswith(".")]
        for path in (Path(folder, name) for name in names if name.endswith((".md", ".yaml", ".yml"))):
            text = path.read_text("utf-8", errors="replace")
            if path.suffix == ".md":
                yield from ((path, block) for block in examples(text))
            elif "x-dacapo:" in text:
                yield path, text


def files() -> Problems:
    found = list(compose_texts())
    assert {"benches", "docs", "examples"} <= {path.relative_to(ROOT).parts[0] for path, _ in found}
    for path, text in found:
        try:
            if error := schema_error(yaml.load(text, Loader)):
                yield f"{path}: {error}"
        except yaml.YAMLError as mistake:
            yield f"{path}: {mistake}"


def maps_in(file: Map) -> Iterator[tuple[str, object]]:
    """What a file has at each of the places."""
    project = file.get("x-dacapo", {})
    yield "project", project
    yield "test", project.get("test")
    yield from (("client", client) for client in project.get("clients", {}).values())
    yield from (("acceptance", finding) for finding in project.get("accept", []))
    yield from (("service", service.get("x-dacapo")) for service in file["services"].values())


def table_rows(page: str, heading: str) -> list[list[str]]:
    section = page.split(f"\n## {heading}\n")[1].split("\n## ")[0]
    return [line.strip("| ").split(" | ") for line in section.splitlines() if line.startswith("| ")][1:]


def reference() -> Problems:
    page = (ROOT / "docs/reference/x-dacapo.md").read_text("utf-8")
    shown: set[tuple[str, str]] = set()
    for example in examples(page):
        file = yaml.load(example, Loader)
        services = file.setdefault("services", {})
        services["app"] = RUNNABLE | services.get("app", {})
        if error := reader_error(file):
            yield f"the reader refuses this example: {error}\n{example}"
        shown |= {(name, key) for name, entries in maps_in(file) if isinstance(entries, dict) for key in entries}

    for name in PLACES:
        described = DEFINITIONS[name]["properties"]
        defaults = {key.strip("`"): default for key, _type, default, _meaning in table_rows(page, HEADINGS[name])}
        for key in defaults.keys() ^ described.keys():
            yield f"only one of the page and the schema has {name}.{key}"
        for key, rule in described.items():
            if (name, key) not in shown:
                yield f"no example has {name}.{key}"
            if not rule.get("description"):
                yield f"the schema does not describe {name}.{key}"
            if "default" in rule and yaml.load(defaults.get(key, "").strip("`"), Loader) != rule["default"]:
                yield f"the page and the schema have different defaults for {name}.{key}"

    for name in ("fault", "check"):
        listed = {word.strip("`") for _, words in table_rows(page, f"Names of {name}s") for word in words.split(", ")}
        for word in listed ^ {word.replace("_", "-") for word in DEFINITIONS[name]["else"]["enum"]}:
            yield f"only one of the page and the schema has the {name} {word}"


if __name__ == "__main__":
    checks = {check.__name__: check for check in (keys, values, files, reference)}
    sys.exit("\n".join(checks[sys.argv[1]]()) or None)
