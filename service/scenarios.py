"""What every client must do, against a real bus.

usage: scenarios.py DACAPO PUPPET…, where PUPPET is the command of a client's puppet
"""

import http.server
import itertools
import json
import os
import queue
import shutil
import signal
import socket
import subprocess
import sys
import tempfile
import threading
import time
import unittest
import urllib.request
from decimal import Decimal
from pathlib import Path

DACAPO, *PUPPET = sys.argv[1:]
PATIENCE = 60


def free_port():
    with socket.create_server(("127.0.0.1", 0)) as listener:
        return listener.getsockname()[1]


def event(type, key, data=None, **more):
    return {"type": type, "key": key, "data": data, **more}


def order(id, amount, key=None, **more):
    return event("Ordered", key or id, {"from": "ann", "amount": amount, **more}, id=id)


class Puppet:
    def __init__(self, address, token="", **settings):
        variables = os.environ | {"DACAPO_BUS": address, "DACAPO_TOKEN": token}
        self.process = subprocess.Popen([*PUPPET, json.dumps(settings)], env=variables, stdin=subprocess.PIPE, stdout=subprocess.PIPE, text=True)
        self.numbers, self.lines, self.heard = itertools.count(), queue.Queue(), []
        threading.Thread(target=lambda: [self.lines.put(json.loads(line, parse_float=Decimal)) for line in self.process.stdout], daemon=True).start()

    def until(self, **wanted):
        while not (found := [line for line in self.heard if wanted.items() <= line.items()]):
            self.heard.append(self.lines.get(timeout=PATIENCE))
        return found[0]

    def all(self, field):
        return [line[field] for line in self.heard if field in line]

    def begin(self, do, **fields):
        n = next(self.numbers)
        print(json.dumps({"n": n, "do": do, **fields}), file=self.process.stdin, flush=True)
        return n

    def do(self, do, **fields):
        answer = self.until(n=self.begin(do, **fields))
        return answer["result"] if "result" in answer else (answer["error"], answer["reason"] or answer["head"])

    def publish(self, *events, **more):
        return self.do("publish", events=events, **more)


class Scenarios(unittest.TestCase):
    def setUp(self):
        self.folder = Path(self.enterContext(tempfile.TemporaryDirectory()))
        self.port = free_port()
        self.address = f"http://127.0.0.1:{self.port}"

    def ended_with_test(self, process):
        self.enterContext(process)
        self.addCleanup(process.kill)
        return process

    def dacapo(self, *words):
        return subprocess.run([DACAPO, *words], cwd=self.folder, check=True, capture_output=True, text=True).stdout

    def serve(self, *flags):
        words = [DACAPO, "serve", "--json", "--db", "bus.db", "--listen", f"127.0.0.1:{self.port}", *flags]
        self.bus = self.ended_with_test(subprocess.Popen(words, cwd=self.folder, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.bus.stdout.readline()

    def kill_bus(self):
        self.bus.kill()
        self.bus.wait()

    def puppet(self, address=None, **settings):
        puppet = Puppet(address or self.address, **settings)
        self.ended_with_test(puppet.process)
        return puppet

    def decided(self, puppet, count, key="ann", types=("Withdrawn", "Declined")):
        """The types and data of these events, when there are so many."""
        end = time.monotonic() + PATIENCE
        while len(events := puppet.do("read", key=key, types=types)[0]) < count and time.monotonic() < end:
            time.sleep(0.05)
        return [(it["type"], it["data"]) for it in events]

    def test_a_publish_is_accepted_once_and_only_if_its_demands_hold(self):
        self.serve()
        client, first = self.puppet(), event("Deposited", "ann", 5, id="a", expectation=0, attributes={"colour": "red"})
        self.assertEqual(client.publish(first, event("Other", "ann")), [[1, 1, False], [2, 2, False]])
        self.assertEqual(client.publish(event("Deposited", "ann", 6, id="a")), ("Refused", "id_has_other_content"))
        self.assertEqual(client.publish(first), [[1, 1, True]])
        self.assertEqual(client.publish(event("Other", "ann", expectation=1)), ("Inconsistent", 2))
        self.assertEqual(client.publish(event("Other", "bob"), guards={"ann": 1}), ("Inconsistent", 2))
        self.assertEqual(client.publish(event("Other", "a\nb")), ("Refused", "malformed"))
        self.assertEqual(client.publish(event("Other", "bob", "x" * (5 << 20))), ("Refused", "too_large"))
        [found], version = client.do("read", key="ann", types=["Deposited"])
        self.assertEqual((found["id"], found["source"], found["attributes"], version), ("a", "puppet", {"colour": "red"}, 2))
        self.assertEqual(client.do("read", key="nobody"), [[], 0])

    def test_reads_queries_and_streams_go_through_all_pages(self):
        self.serve()
        client, ids = self.puppet(), [f"e-{n}" for n in range(2_500)]
        for start in range(0, len(ids), 500):
            client.publish(*(event("Other", "a&b/é", id=id) for id in ids[start : start + 500]), event("Deposited", "bob"))
        self.assertEqual([it["id"] for it in client.do("read", key="a&b/é", after=2)[0]], ids[2:])
        self.assertEqual(client.do("query", key="a&b/é", types=["Other", "Echo"], order="desc"), ids[::-1])
        self.assertIsNone(client.do("follow", types=["Other"], live=False))
        self.assertEqual(client.all("follows"), ids)

    def test_numbers_stay_exact_through_a_handler(self):
        self.serve()
        service = self.puppet(instance="one")
        data = '[12345678901234567890123,0.1000000000000000000001,1.5,-7,1e-400,"9007199254740993 \\" 1e999",{"__proto__":9007199254740993}]'
        service.do("state", key="ann")
        body = f'{{"id":"a","type":"Echo","key":"k","source":"test","data":{data}}}'
        urllib.request.urlopen(f"{self.address}/v1/events", body.encode()).close()
        self.assertEqual(self.decided(service, 1, "k", ["Echoed"]), [("Echoed", json.loads(data, parse_float=Decimal))])

    def test_a_publish_and_a_stream_outlast_a_restart_and_notice_another_log(self):
        self.serve()
        client = self.puppet()
        following = client.begin("follow", types=[], live=True)
        client.publish(event("Other", "k", id="a"))
        client.until(follows="a")
        self.bus.send_signal(signal.SIGSTOP)
        waiting = client.begin("publish", events=[event("Other", "k", id="b", expectation=1)])
        self.kill_bus()
        self.serve()
        self.assertEqual(client.until(n=waiting)["result"][0][:2], [2, 2])
        client.until(follows="b")
        self.assertEqual(client.all("follows"), ["a", "b"])
        self.kill_bus()
        for file in self.folder.glob("bus.db*"):
            file.unlink()
        waiting = client.begin("publish", events=[event("Other", "new", expectation=0)])
        time.sleep(0.3)
        self.serve()
        self.assertEqual([client.until(n=n).get("error") for n in (following, waiting)], ["LogReplaced"] * 2)
        self.assertEqual(client.publish(event("Other", "k", expectation=0)), [[1, 1, False]])

    def test_the_next_address_and_a_redirect_are_tried_and_no_bus_is_said(self):
        class Standby(http.server.BaseHTTPRequestHandler):
            protocol_version = "HTTP/1.1"

            def do_GET(handler):
                handler.send_response_only(307)
                handler.send_header("Location", f"{self.address}/v1/bus")
                handler.send_header("Content-Length", "0")
                handler.end_headers()

        self.assertEqual(self.puppet(timeout=0.3).publish(event("Other", "k")), ("Unanswered", None))
        self.serve()
        standby = self.enterContext(http.server.ThreadingHTTPServer(("127.0.0.1", 0), Standby))
        threading.Thread(target=standby.serve_forever, daemon=True).start()
        self.addCleanup(standby.shutdown)
        client = self.puppet(f"ws://127.0.0.1:{free_port()}, 127.0.0.1:{standby.server_port}")
        self.assertEqual(client.publish(event("Other", "k")), [[1, 1, False]])

    def test_a_full_bus_delays_publishes_and_loses_none(self):
        self.serve("--set", "publishes_waiting_max=1")
        client = self.puppet()
        numbers = [client.begin("publish", events=[event("Other", "k", n)]) for n in range(60)]
        self.assertEqual(sorted(client.until(n=n)["result"][0][1] for n in numbers), list(range(1, 61)))

    def test_tokens_and_certificates_are_demanded(self):
        self.assertTrue(shutil.which("openssl"))
        certificate = "req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes -keyout key.pem -out ca.pem -subj /CN=bus"
        subprocess.run(["openssl", *certificate.split(), "-addext", "subjectAltName=IP:127.0.0.1"], cwd=self.folder, check=True, capture_output=True)
        self.dacapo("token", "new", "admin", "--db", "bus.db", "--administer")
        made = self.dacapo("token", "new", "accounts", "--json", "--db", "bus.db", "--service", "accounts", "--publish", "*@ann")
        token, ca, secure = json.loads(made.splitlines()[-1])["token"], str(self.folder / "ca.pem"), f"https://127.0.0.1:{self.port}"
        self.serve("--auth", "--tls-cert", "ca.pem", "--tls-key", "key.pem")
        service = self.puppet(secure, token=token, ca=ca, instance="one")
        self.assertEqual(len(service.do("decide", id="once", amount=1, **{"from": "ann"})), 1)
        self.assertEqual(service.publish(event("Other", "bob")), ("Refused", "forbidden"))
        self.assertEqual(self.puppet(secure, token=token).publish(event("Other", "ann")), ("Refused", "untrusted"))
        stranger = self.puppet(secure, ca=ca, instance="two")
        self.assertEqual((stranger.until(ends="unauthorized") and stranger.process.wait(PATIENCE)), 77)

    def test_what_a_handler_has_read_must_still_hold_when_it_completes(self):
        self.serve()
        one, _ = self.puppet(instance="one"), self.puppet(instance="two")
        one.publish(event("Deposited", "ann", 10), *(order(f"o-{n}", 3, sleep=0.05) for n in range(8)))
        self.assertEqual(self.decided(one, 8), [("Withdrawn", 3)] * 3 + [("Declined", 3)] * 5)
        self.assertEqual(one.do("state", key="ann"), 1)

    def test_a_key_that_was_only_read_is_guarded_and_a_decision_with_an_id_is_made_once(self):
        self.serve()
        service, asked = self.puppet(instance="one"), {"from": "ann", "amount": 4}
        service.publish(event("Deposited", "ann", 9))
        [[position, version, _]] = service.do("decide", id="x", **asked)
        waiting = service.begin("decide", unless="frozen", sleep=1, **asked)
        service.until(sleeps="ann")
        service.publish(event("Deposited", "frozen", 1))
        service.until(n=waiting)
        service.do("decide", **asked)
        self.assertEqual(service.do("decide", id="x", **asked), [[position, version, True]])
        self.assertEqual(self.decided(service, 3), [("Withdrawn", 4), ("Declined", 4), ("Withdrawn", 4)])

    def test_a_handler_that_fails_gets_its_event_again_before_the_next_one(self):
        self.serve()
        service = self.puppet(instance="one")
        service.publish(order("first", 1, "lane", fail=2), order("second", 2, "lane"))
        self.assertEqual(self.decided(service, 2), [("Declined", 1), ("Declined", 2)])
        self.assertEqual(service.all("handles")[:4], ["first"] * 3 + ["second"])

    def test_a_slow_handler_keeps_its_event_and_is_finished_at_sigterm(self):
        self.serve("--set", "delivery_deadline=1500")
        service, client = self.puppet(instance="one"), self.puppet()
        service.publish(order("slow", 1, sleep=3.5))
        service.until(sleeps="ann")
        service.process.terminate()
        self.assertEqual(service.process.wait(PATIENCE), 0)
        self.assertEqual(len(client.do("read", key="ann")[0]), 1)
        with urllib.request.urlopen(f"{self.address}/v1/services") as answer:
            self.assertEqual(json.load(answer)["services"][0]["instances"], [])

    def test_an_instance_that_was_frozen_is_fenced_and_its_event_takes_effect_once(self):
        self.serve("--set", "heartbeat_deadline=1500", "--set", "grace=100")
        one = self.puppet(instance="one")
        one.publish(event("Deposited", "ann", 9), order("o", 4, sleep=1))
        one.until(sleeps="ann")
        one.process.send_signal(signal.SIGSTOP)
        two = self.puppet(instance="two")
        self.assertEqual(self.decided(two, 1), [("Withdrawn", 4)])
        one.process.send_signal(signal.SIGCONT)
        two.process.terminate()
        two.process.wait(PATIENCE)
        one.publish(order("later", 5))
        self.assertEqual(self.decided(one, 2), [("Withdrawn", 4), ("Withdrawn", 5)])

    def test_states_are_rebuilt_and_those_of_another_log_are_dropped(self):
        self.serve()
        self.puppet().publish(event("Deposited", "ann", 9, id="a"), event("Deposited", "bob", 1, id="b"))
        service = self.puppet(instance="one", rebuild=True)
        service.until(folds="b")
        self.assertEqual(service.do("state", key="ann"), 9)
        self.kill_bus()
        for file in self.folder.glob("bus.db*"):
            file.unlink()
        self.serve()
        service.publish(event("Deposited", "ann", 2), order("o", 5))
        self.assertEqual((self.decided(service, 1), service.do("state", key="ann")), ([("Declined", 5)], 2))


unittest.main(argv=[sys.argv[0], *os.environ.get("SCENARIOS", "").split()])
