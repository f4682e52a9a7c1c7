"""Finds the scenarios, lists their rules, and runs them."""

import importlib
import json
import os
import pkgutil
import shutil
import subprocess
import textwrap
import time
import traceback
from concurrent.futures import ProcessPoolExecutor
from functools import partial
from pathlib import Path

from .. import CAPABILITIES, TOPICS
from . import PATIENCE
from .world import World

# Scenarios mostly wait, so this is not the number of processors.
AT_ONCE = 4


def topics():
    files = {it.name for it in pkgutil.iter_modules([str(Path(__file__).parent.parent)]) if not it.ispkg}
    assert files == set(TOPICS), f"TOPICS and the files differ in {files ^ set(TOPICS)}"
    for topic in TOPICS:
        module = importlib.import_module(f"scenarios.{topic}")
        yield topic, [it for it in vars(module).values() if hasattr(it, "needs")]


def listed():
    lines = ["| capability | means |", "|---|---|", *(f"| *{name}* | {means} |" for name, means in CAPABILITIES.items())]
    for topic, scenarios in topics():
        lines += ["", f"**{topic.capitalize()}** ([scenarios]({topic}.py))", ""]
        for number, scenario in enumerate(scenarios, 1):
            text = rule_of(scenario) + (f" *({', '.join(scenario.needs)})*" if scenario.needs else "")
            mark = f"{number}. "
            lines += textwrap.wrap(text, 120, initial_indent=mark, subsequent_indent=" " * len(mark), break_on_hyphens=False)
    # A rule links to a section of the protocol by its anchor alone.
    return "\n".join(lines).replace("](#", "](../../docs/reference/protocol.md#")


def run(dacapo, puppet, words, share):
    """Returns the exit code."""
    dacapo = os.path.abspath(shutil.which(dacapo) or dacapo)
    described = describe(puppet)
    chosen = [it for _, scenarios in topics() for it in scenarios if not words or any(word in name_of(it) for word in words)][share]
    applying, failed = [], 0
    for scenario in chosen:
        if lacking := [it for it in scenario.needs if it in described["lacks"]]:
            print(f"left out  {name_of(scenario)}: it needs {', '.join(lacking)}", flush=True)
        else:
            applying.append(scenario)
    if not applying:
        raise SystemExit(f"no scenario for this puppet has one of {words} in its name; correct SCENARIOS")
    with ProcessPoolExecutor(AT_ONCE) as pool:
        for has_passed, report in pool.map(partial(play, dacapo, puppet, described), applying):
            failed += not has_passed
            print(report, flush=True)
    left_out = f"{len(chosen) - len(applying)} left out for lack of [{', '.join(described['lacks'])}]"
    print(f"{'FAILED' if failed else 'OK'}: {len(applying) - failed} passed, {failed} failed, {left_out}")
    return int(failed > 0)


def describe(puppet):
    said = subprocess.run([*puppet, '{"describe":true}'], stdin=subprocess.DEVNULL, stdout=subprocess.PIPE, text=True, timeout=PATIENCE)
    described = next((json.loads(line) for line in said.stdout.splitlines() if line.startswith("{")), {})
    if not {"lacks", "ends"} <= described.keys() or not set(described["lacks"]) <= CAPABILITIES.keys():
        raise SystemExit(f"the puppet describes itself as {said.stdout!r}; let it say its `ends`, and what it `lacks` of {list(CAPABILITIES)}")
    return described


def play(dacapo, puppet, described, scenario):
    began = time.monotonic()
    with World(dacapo, puppet, described) as world:
        try:
            figures = scenario(world)
        except Exception:
            details = f"{rule_of(scenario)}\n{traceback.format_exc()}{world.last_words()}"
            return False, f"FAILED    {name_of(scenario)}\n{textwrap.indent(details, '    ')}"
    return True, f"ok {time.monotonic() - began:4.1f} s {name_of(scenario)}" + (f": {figures}" if figures else "")


def name_of(scenario):
    return f"{scenario.__module__.split('.')[-1]}.{scenario.__name__}"


def rule_of(scenario):
    return " ".join(scenario.__doc__.split())
