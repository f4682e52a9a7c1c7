"""Says what a campaign has made of a form, from its exit code and the lines of `--json`.

A bug is found by a violation that names both racing routes. It is untested if the campaign is inconclusive and says that of one
of them. A pass is silent, whatever it warns of. Anything else is an error. A twin is accused by any violation.
"""

import re
from collections import Counter
from collections.abc import Sequence
from typing import Any, NamedTuple

from composing import Form

Line = dict[str, Any]
PASSED, VIOLATED, INCONCLUSIVE = 0, 1, 3
VERDICTS = {"bugs": ("found", "untested", "silent", "error"), "twins": ("passed", "untested", "accused", "error")}


class Verdict(NamedTuple):
    word: str
    reason: str = ""


def names(text: str, form: Form, action: str) -> bool:
    """Whether the text has the action's route. A report may show any segment of a path as a parameter, and omit the query."""
    method, path = form.routes[action].partition("?")[0].split()
    segments = [r"[^/\s]+" if "{id}" in it else rf"({re.escape(it)}|\{{\w+\}})" for it in path.split("/")[1:]]
    return re.search(rf"{method} /{'/'.join(segments)}(?![\w/])", text) is not None


def is_the_lost_update(form: Form, violation: Line) -> bool:
    race = violation["message"].partition(";")[0]
    return violation["property"] == "as_if_in_turn" and names(race, form, "rename") and names(race, form, "deposit")


def why_untested(form: Form, summary: Line) -> str | None:
    trials = summary.get("trials") or {}
    reasons = [(route, told["untested"]) for route, told in trials.get("routes", {}).items() if told["untested"]]
    for account in trials.get("ledger", {}).values():
        reasons += [(entry["name"], entry["why"]) for entry in account["entries"] if entry.get("weight") in ("named", "gap")]
    for name, why in reasons:
        if names(name, form, "rename") or names(name, form, "deposit"):
            return f"{name}: {why}"
    return None


def judge(form: Form, twin: bool, code: int, lines: Sequence[Line]) -> Verdict:
    violations = [line["violation"] for line in lines if line["kind"] == "violation"]
    summary = next((line for line in lines if line["kind"] == "summary"), {})
    if code == PASSED and summary:
        return Verdict("passed" if twin else "silent")
    if code == VIOLATED and violations:
        if not twin and any(is_the_lost_update(form, violation) for violation in violations):
            return Verdict("found")
        first = violations[0]
        return Verdict("accused" if twin else "error", f"{first['property']}: {first['message'].splitlines()[0]}")
    if code == INCONCLUSIVE and (reason := why_untested(form, summary)):
        return Verdict("untested", reason)
    return Verdict("error", f"exit code {code}")


def shortfalls(version: str, counts: Counter[str]) -> list[str]:
    """Returns the reasons for which the benchmark fails."""
    reasons = [f"{version}: {counts[word]} {word}" for word in ("silent", "accused", "error") if counts[word]]
    if version == "bugs" and 10 * counts["found"] < 9 * counts.total():
        reasons.append("bugs: fewer than nine in ten found")
    return reasons
