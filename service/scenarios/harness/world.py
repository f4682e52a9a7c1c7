"""What one scenario has: a folder, a bus, puppets and servers. All of it ends with the scenario."""

import contextlib
import itertools
import json
import os
import socket
import subprocess
import tempfile
import time
from pathlib import Path
from urllib.parse import urlencode

from . import PATIENCE, told, until
from .puppet import Puppet
from .relay import Relay
from .web import Server, ask

# No deadline of the bus passes, and so none hides a lost answer, unless a scenario sets it.
LIMITS = {"heartbeat_deadline": 2_000 * PATIENCE, "delivery_deadline": 2_000 * PATIENCE}
# The key lifetime of a puppet's outside, unless a scenario gives another, or `None`.
FOR_EVER = 1e10


class World(contextlib.ExitStack):
    def __init__(self, dacapo, command, described):
        super().__init__()
        self.binary, self.command, self.described = dacapo, command, described
        self.folder = Path(self.enter_context(tempfile.TemporaryDirectory()))
        self.port, self.puppets, self.numbers = self.reserve_port(), [], itertools.count()
        self.address = f"http://127.0.0.1:{self.port}"
        self.variables = {name: it for name, it in os.environ.items() if not name.startswith("DACAPO_") and not name.lower().endswith("_proxy")}
        self.variables["XDG_STATE_HOME"] = str(self.folder)
        # Handlers that are given this file wait until it exists.
        self.gate = str(self.folder / "gate")

    def reserve_port(self):
        """Linux gives a bound port to nobody who asks for a free one, and lets a server with SO_REUSEADDR listen on it."""
        holder = self.enter_context(socket.socket())
        holder.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1)
        holder.bind(("127.0.0.1", 0))
        return holder.getsockname()[1]

    def open_gate(self):
        Path(self.gate).touch()

    def dacapo(self, *words, code=0):
        ran = subprocess.run([self.binary, *words], cwd=self.folder, env=self.variables, capture_output=True, text=True)
        assert ran.returncode == code, ran
        return ran.stdout

    def serve(self, *flags, **limits):
        words = [self.binary, "serve", "--json", "--create", "--db", "bus.db", "--listen", f"127.0.0.1:{self.port}", *flags]
        words += [f"--set={name}={value}" for name, value in (LIMITS | limits).items()]
        self.bus = self.enter_context(subprocess.Popen(words, cwd=self.folder, env=self.variables, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.callback(self.bus.kill)
        assert self.bus.stdout.readline(), f"the bus does not start: {words}"
        # Over TLS only puppets ask, and they wait by themselves.
        if "--tls-cert" not in flags:
            until(lambda: ask(self.port, "GET", "/readyz")[0] == 200, "the bus is ready")

    def kill_bus(self):
        self.bus.kill()
        self.bus.wait()

    def back_up(self):
        self.dacapo("backup", "--bus", self.address, "-o", "backup.db")

    def replace_log(self, *events):
        """Restores the backup, or without one begins an empty log. Puppets come back when it has these events."""
        for puppet in self.puppets:
            puppet.relay.cut(stay_closed=True)
        self.kill_bus()
        if (self.folder / "backup.db").exists():
            self.dacapo("restore", "backup.db", "--db", "bus.db")
        else:
            for file in self.folder.glob("bus.db*"):
                file.unlink()
        self.serve()
        if events:
            self.publish(*events)
        for puppet in self.puppets:
            puppet.relay.is_open = True

    def relay(self):
        return self.enter_context(contextlib.closing(Relay(self.port)))

    def server(self, answer):
        return self.enter_context(contextlib.closing(Server(answer)))

    def puppet(self, address=None, relay=None, variables=None, **settings):
        """Starts one, behind a relay unless it is given an address. It is a service if it has an `instance`."""
        relay = relay or self.relay()
        if "outside" in settings and settings.setdefault("key_lifetime", FOR_EVER) is None:
            del settings["key_lifetime"]
        if "instance" in settings:
            settings |= {"port": self.reserve_port(), "folder": str(self.folder)}
        variables = self.variables | {"DACAPO": self.binary, "DACAPO_BUS": address or relay.address} | (variables or {})
        self.puppets.append(puppet := Puppet(self.command, settings, variables, relay, "routes" not in self.described["lacks"]))
        self.callback(puppet.kill)
        return puppet

    def service(self, instance="one", **settings):
        """Starts an instance, and waits until it takes deliveries."""
        puppet = self.puppet(instance=instance, **settings)
        puppet.relay.until("ready", 2 if "outside" in settings else 1)
        return puppet

    def ask(self, method, path, body=None):
        status, answer, _ = ask(self.port, method, f"/v1/{path}", body)
        assert status == 200, answer
        return answer

    def publish(self, *events):
        """Returns the position of the last one."""
        events = [{"id": f"e-{next(self.numbers)}", "source": "scenario", **it} for it in events]
        return self.ask("POST", "events", events)["receipts"][-1]["position"]

    def handled(self, position):
        return until(lambda: self.ask("GET", f"events/{position}")["completions"], f"the completion of {position}")[0]

    def round_trip(self):
        """Has an event of a new key handled. A lone instance has then read all that the bus sent it before."""
        self.handled(self.publish(told(f"round-trip-{next(self.numbers)}")))

    def events(self, count=0, **query):
        """The events that fit, when there are at least so many."""
        found = []

        def read_on():
            asked = {"limit": 1000, "cursor": found[-1]["position"] if found else 0, "requests": "true", **query}
            found.extend(events := self.ask("GET", f"events?{urlencode(asked)}")["events"])
            return events

        # Patience counts from the last progress, so a slow machine may take its time.
        while len(found) < count:
            until(read_on, f"{count} events of {query}, after {len(found)}")
            time.sleep(0.05 * (len(found) < count))
        while read_on():
            pass
        return found

    def exported(self):
        """The events of users, as they can be published to another log."""
        fields = ("id", "type", "key", "data", "source", "correlation", "causation")
        return [{name: it[name] for name in fields if name in it} for it in self.events() if not it["type"].startswith("$")]

    def decided(self, count=0, key="ann"):
        return [(it["type"], it["data"]["amount"]) for it in self.events(count, key=key, type="Withdrawn,Declined")]

    def instances(self):
        return [instance for it in self.ask("GET", "services")["services"] for instance in it["instances"]]

    def declare_names(self):
        self.ask("POST", "personal", {"type": "Signed", "fields": ["name"]})

    def forget(self, person):
        self.ask("POST", "forgotten", {"persons": [person]})

    def last_words(self):
        lines = []
        for number, puppet in enumerate(self.puppets):
            frames = [it for it in puppet.relay.frames[:] if it["kind"] not in ("ping", "pong")]
            for what, items in {"frame": frames, "says": puppet.heard, "logs": puppet.log}.items():
                lines += [f"puppet {number} {what} {it.rstrip() if what == 'logs' else json.dumps(it, default=str):.240}" for it in items[-10:]]
        return "\n".join(lines)
