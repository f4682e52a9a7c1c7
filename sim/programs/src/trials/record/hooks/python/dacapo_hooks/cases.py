"""Reports where the cases of unittest and pytest begin, and how they end."""

from __future__ import annotations

from collections.abc import Iterator
from contextlib import contextmanager
from typing import Any

from .events import around, emit


class Case:
    passed = True


# Only the outermost is reported, since pytest also runs the cases of unittest.
running: list[Case] = []


@contextmanager
def case_named(name: str) -> Iterator[Case]:
    if not running:
        emit("case", name=name)
    running.append(Case())
    try:
        yield running[-1]
    finally:
        case = running.pop()
        if not running:
            emit("outcome", passed=case.passed)


def patch_unittest(module: Any) -> None:
    @around(module.TestCase, "run")
    def run(original: Any, test: Any, *args: Any, **kwargs: Any) -> Any:
        with case_named(test.id()):
            return original(test, *args, **kwargs)

    # This is the last step of a case. It knows the outcome, whatever class collects the results.
    @around(module.TestCase, "doCleanups")
    def clean_up(original: Any, test: Any) -> Any:
        passed = original(test)
        if running:
            running[-1].passed = passed and not getattr(test._outcome, "expectedFailure", None)
        return passed


def patch_pytest(module: Any) -> None:
    @around(module, "runtestprotocol")
    def run(original: Any, item: Any, *args: Any, **kwargs: Any) -> Any:
        with case_named(item.nodeid) as case:
            reports = original(item, *args, **kwargs)
            case.passed = not any(report.failed or report.skipped and hasattr(report, "wasxfail") for report in reports)
            return reports
