"""A running puppet: what it is told, and what it has said."""

import contextlib
import itertools
import json
import os
import signal
import subprocess
from decimal import Decimal

from . import PATIENCE, until
from .relay import in_background
from .web import ask

# Stands before what a puppet says through its log, if it cannot print.
SAYS = "puppet says "


class Puppet:
    def __init__(self, command, settings, variables, relay, has_routes):
        self.relay, self.port, self.has_routes = relay, settings.get("port"), has_routes
        self.numbers, self.heard, self.log = itertools.count(), [], []
        pipes = dict.fromkeys(["stdin", "stdout", "stderr"], subprocess.PIPE)
        self.process = subprocess.Popen([*command, json.dumps(settings)], env=variables, errors="replace", process_group=0, **pipes)
        self.readers = [in_background(self._read, it) for it in (self.process.stdout, self.process.stderr)]

    def until(self, count=1, **wanted):
        """Returns the line that makes so many with these fields."""

        def look():
            is_running = any(it.is_alive() for it in self.readers)
            found = [line for line in self.heard[:] if wanted.items() <= line.items()][count - 1 :]
            assert found or is_running, f"the puppet has ended without saying {wanted}"
            return found

        return until(look, f"the puppet says {wanted}")[0]

    def all(self, field):
        return [line[field] for line in self.heard[:] if field in line]

    def logs(self, text):
        until(lambda: any(text in line for line in self.log[:]), f"the puppet logs {text!r}")

    def begin(self, do, **fields):
        n = next(self.numbers)
        if self.has_routes and do in ("state", "total", "decide"):
            in_background(lambda: self.heard.append({"n": n, **self._route(do, **fields)}))
        else:
            print(json.dumps({"n": n, "do": do, **fields}), file=self.process.stdin, flush=True)
        return n

    def outcome(self, n):
        answer = self.until(n=n)
        return answer["result"] if "result" in answer else (answer["error"], answer.get("reason"))

    def do(self, do, **fields):
        return self.outcome(self.begin(do, **fields))

    def publish(self, *events, **more):
        return self.do("publish", events=events, **more)

    def state(self, key="ann", field="balance"):
        state = self.do("state", key=key)
        return state[field] if isinstance(state, dict) else state

    def begin_request(self, id, amount=1, **more):
        return self.begin("decide", id=id, order={"account": "ann", "amount": amount, "otherwise": "refuse", **more})

    def answer(self, n):
        """What a request's sender is told: ("Done", positions), ("Declined", why) or ("Failed", why)."""
        outcome = self.outcome(n)
        return ("Done", [it[0] for it in outcome]) if isinstance(outcome, list) else outcome

    def request(self, id, amount=1, **more):
        return self.answer(self.begin_request(id, amount, **more))

    def health(self, path="/healthz"):
        with contextlib.suppress(ConnectionError):
            return ask(self.port, "GET", path)[0]

    def failing_timers(self):
        status, body, _ = ask(self.port, "GET", "/healthz")
        assert status == 200, body
        return body.get("failing_timers") if isinstance(body, dict) else None

    def ended(self):
        """Returns the exit code, when all that it has said is heard."""
        code = self.process.wait(PATIENCE)
        for reader in self.readers:
            reader.join(PATIENCE)
        return code

    def stop(self):
        self.process.terminate()
        return self.ended()

    def kill(self):
        if self.process.returncode is None:
            os.killpg(self.process.pid, signal.SIGKILL)
        self.ended()

    def _read(self, pipe):
        for line in pipe:
            if SAYS in line or (pipe is self.process.stdout and line.startswith("{")):
                self.heard.append(json.JSONDecoder(parse_float=Decimal).raw_decode(line.split(SAYS)[-1])[0])
            else:
                self.log.append(line)

    def _route(self, do, key=None, count=None, id=None, order=None, trace=None):
        if do == "decide":
            request = "POST", "/decide", order, {"Idempotency-Key": id.encode(), **(trace or {})}
        else:
            request = "GET", f"/state/{key}" if do == "state" else f"/total/{count}"
        # After 503 the outcome is unknown, and a sender repeats its request.
        status, body, headers = until(lambda: (answer := ask(self.port, *request))[0] != 503 and answer)
        if status == 200:
            return {"result": [[headers["Dacapo-Position"]]] if do == "decide" else body["total"] if do == "total" else body}
        return {"error": "Declined" if status == 409 else "Failed", "reason": body.get("error")}
