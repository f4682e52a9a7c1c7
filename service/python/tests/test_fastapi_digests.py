"""How requests are digested and compared. It needs no bus."""

import asyncio
import json
import random
import sys
import unittest
from typing import Any

from dacapo import Request, exact
from dacapo.canonical import Document, canonical
from dacapo.recorded import PendingRecord, Record, record_of

NUMBERS = ["1.0", "-0.0", "1.50", "1.5", "0.1", "0.0001", "0.00001", "1e2", "1E-7", "1e22", "1e+22", "0.30000000000000004", "1.234567890123456789", "1e-999"]
TEXTS = ['"é"', r'"\ud800\udc00"', r'"\udbff\udfff"', r'"a\"b\\"', r'"\u0000"', '"1.0"']


def record(body: object) -> Record:
    return asyncio.run(record_of(Request("POST", "/orders", body=body), ["iban"]).computed())


def generated(draw: random.Random, depth: int) -> str:
    if depth == 0 or draw.random() < 0.3:
        return draw.choice([*NUMBERS, *TEXTS, "null", "true", "12345678901234567890123", repr(round(draw.uniform(-9, 9), draw.randrange(18)))])
    items = [generated(draw, depth - 1) for _ in range(draw.randrange(5))]
    names = draw.sample(["b", "a", "é", "😀", "\uffff", "cardPin", "IBAN", "shipping"], len(items))
    return draw.choice([f"[{', '.join(items)}]", "{" + ", ".join(f'"{name}": {item}' for name, item in zip(names, items)) + "}"])


class Digests(unittest.TestCase):
    def test_a_text_has_the_digests_of_its_value(self) -> None:
        draw = random.Random(1)
        for text in (f"[{generated(draw, 4)}]" for _ in range(200)):
            self.assertEqual(Document(text).canonical, canonical(exact.loads(text)), text)
            self.assertEqual(record(text).content, record(exact.loads(text)).content, text)

    def test_a_large_body_keeps_its_secrets_out_of_the_hash(self) -> None:
        rows = [{"n": n, "price": 1.0} for n in range(20_000)]
        first, second = (record(json.dumps([*rows, {"card": {"pin": pin}}])) for pin in (1, 2))
        self.assertEqual(first.content, record([*rows, {"card": {"pin": 1}}]).content)
        self.assertEqual((first.content.hash, first.has_secret), (second.content.hash, True))
        self.assertNotEqual(first.secret_hash("key"), second.secret_hash("key"))
        self.assertEqual([record("word " * 30_000 + end).has_secret for end in ("shipping", "my-pin", "IBAN")], [False, True, True])

    def test_the_calls_of_python_do_not_grow_with_a_body(self) -> None:
        def calls(rows: int) -> int:
            pending = PendingRecord(Request("POST", "/orders", body=json.dumps([{"a": [1, "b"]}] * rows).encode()), ())
            events: list[Any] = []
            sys.setprofile(lambda *event: events.append(event))
            try:
                pending._record()
            finally:
                sys.setprofile(None)
            return len(events)

        self.assertEqual(calls(2_000), calls(20_000))

    def test_what_is_no_storable_json_is_digested_as_text(self) -> None:
        for text in ("NaN", "[1e999]", "9" * 400, "1e99999999999999999999", r'["\ud83d"]', "[" * 99_999):
            self.assertEqual(record(text).content.whole, canonical(["POST", "/orders", None, {}, text]))
