"""What scenarios are written with."""

import time

from .. import CAPABILITIES

# Seconds after which something that has not happened counts as never happening.
PATIENCE = 60


def rule(*needs):
    """Marks a scenario, which applies to the puppets that have these capabilities."""
    assert set(needs) <= CAPABILITIES.keys(), needs

    def mark(scenario):
        scenario.needs = needs
        return scenario

    return mark


def same(found, expected):
    assert found == expected, f"\n   found {found!r:.2000}\nexpected {expected!r:.2000}"


def until(look, what="what this line waits for"):
    """Returns what `look` returns, as soon as that is true."""
    end, pause = time.monotonic() + PATIENCE, 0.004
    while not (found := look()):
        assert time.monotonic() < end, f"not within {PATIENCE} s: {what}"
        time.sleep(pause := min(pause * 1.4, 0.2))
    return found


def event(type, key, data=None, **more):
    return {"type": type, "key": key, "data": data, **more}


def deposit(amount, key="ann", **more):
    return event("Deposited", key, {"amount": amount}, **more)


def order(id, amount=1, key=None, account="ann", **more):
    return event("Ordered", key or id, {"account": account, "amount": amount, **more}, id=id)


def told(key, emit=(), calls=(), **more):
    return event("Told", key, {"emit": emit, "calls": calls}, **more)
