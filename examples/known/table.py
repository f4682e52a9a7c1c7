"""Looks for the known behaviour of each system, runs its control, and prints a line of a table.

usage: python3 table.py [--seeds N] [FILE…], with `dacapo` and the drivers of requirements.txt in PATH
"""

import argparse
import json
import os
import py_compile
import shutil
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
FAULTS_MAX = 6

# Each file, or several with commas between them, with the property that it violates.
ROWS = {
    "redis-sentinel.yaml": "set",
    "redis-everysec.yaml": "set",
    "redis-torn-log.yaml": "starts_again",
    "nats-jetstream.yaml": "set",
    "beanstalkd.yaml": "queue",
    "beanstalkd-compaction.yaml": "queue",
    "postgres-async.yaml": "set",
    "web/compose.yaml,web/installed.yaml": "bank",
    "mariadb-repeatable-read.yaml": "bank",
    "etcd-serializable.yaml": "register",
    "sqlite-wal-reset.yaml": "set",
}
CONTROL = {"CONTROL": "1", "FAULT": "crash-loop", "MISHAP": "pause", "SQLITE": "3.53.0"}
# The control of these is an edit: the source file, a text in it, and what replaces that.
EDITS = {"web/compose.yaml,web/installed.yaml": ("web/bank_app.py", "order by name", "order by name for update")}
# The others are found within 100.
SEEDS = {"sqlite-wal-reset.yaml": 2000}


def simulate(file: str, *flags: str, root: Path = HERE, variables: dict[str, str] | None = None) -> tuple[dict[str, Any], float]:
    """The last line of each kind that a campaign prints, and its processor seconds."""
    files = [f"--compose={root / name}" for name in file.split(",")]
    before, command = os.times(), ["dacapo", "sim", "--json", *files, *flags]
    # A campaign would first try the bugs that an earlier one has saved.
    with tempfile.TemporaryDirectory() as bugs:
        command.append(f"--bugs={bugs}")
        done = subprocess.run(command, env=os.environ | (variables or {}), stdout=subprocess.PIPE, check=False)
    lines = {line["kind"]: line for line in map(json.loads, done.stdout.splitlines())}
    if "summary" not in lines:
        raise RuntimeError(f"it ended with {done.returncode}")
    return lines, sum(os.times()[2:4]) - sum(before[2:4])


def run_control(file: str, seeds: int) -> dict[str, Any]:
    flags = ["--seeds", str(seeds), "--no-shrink", "--keep-going"]
    if file not in EDITS:
        return simulate(file, *flags, variables=CONTROL)[0]
    source, wrong, right = EDITS[file]
    # Simulated hosts do not see the system's temporary directory.
    with tempfile.TemporaryDirectory(dir=HERE.parent) as copy:
        shutil.copytree(HERE, copy, dirs_exist_ok=True)
        Path(copy, source).write_text((HERE / source).read_text().replace(wrong, right))
        # Otherwise each run would write the bytecode, and a power cut could tear it.
        py_compile.compile(f"{copy}/{source}", doraise=True)
        return simulate(file, *flags, root=Path(copy))[0]


def row(file: str, seeds: int) -> str:
    found, _ = simulate(file, "--seeds", str(SEEDS.get(file, 100)))
    failed = found["summary"]["failed"]
    if [failure["property"] for failure in failed] != [ROWS[file]]:
        raise RuntimeError(f"it should violate {ROWS[file]}, and has {failed}")
    small = found["bug"]["small"]
    if small["faults"] > FAULTS_MAX:
        raise RuntimeError(f"its smallest plan has {small['faults']} faults")
    _, seconds = simulate(file, "--seeds", str(failed[0]["seed"]), "--no-shrink", "--keep-going")
    control = run_control(file, max(seeds, failed[0]["seed"]))
    if not control["summary"]["passed"]:
        raise RuntimeError(f"its control does not pass: {control['summary']['failed']}")
    return f"| {file} | {failed[0]['seed']} | {seconds:.0f} | {small['operations']} | {small['faults']} |"


def main() -> int:
    parser = argparse.ArgumentParser(description=__doc__)
    parser.add_argument("--seeds", type=int, default=100, help="of each control")
    usual = [file for file in ROWS if file not in SEEDS or "LIBRARIES" in os.environ]
    parser.add_argument("files", nargs="*", default=usual)
    arguments, code = parser.parse_args(), 0
    print("| file | seeds | processor seconds | operations | faults |\n|---|--:|--:|--:|--:|")
    for file in arguments.files:
        try:
            print(row(file, arguments.seeds), flush=True)
        except (RuntimeError, KeyError) as error:
            print(f"{file}: {error!r}", file=sys.stderr)
            code = 1
    return code


if __name__ == "__main__":
    sys.exit(main())
