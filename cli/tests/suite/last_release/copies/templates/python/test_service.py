"""Tests the service without a bus, and on a bus of its own."""

import asyncio
import json
import os
import sys
import tempfile
import unittest

from dacapo import Bus, Fixture, NewEvent
from service import service


class Orders(unittest.IsolatedAsyncioTestCase):
    async def start(self, *command: str, **variables: str) -> asyncio.StreamReader:
        process = await asyncio.create_subprocess_exec(*command, env=os.environ | variables, stdout=asyncio.subprocess.PIPE)
        self.addAsyncCleanup(process.wait)
        self.addCleanup(process.terminate)
        assert process.stdout
        return process.stdout

    async def test_a_shelf_was_sold_out_although_it_is_full_again(self) -> None:
        fixture = Fixture(service)
        _, taken, _ = fixture.given(*(NewEvent(type, "shelf-a", {"count": 2}) for type in ("Added", "Taken", "Added")))
        self.assertEqual([event.type for event in await fixture.handle(taken)], ["SoldOut"])

    async def test_the_last_item_goes_to_one_of_two_orders(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        said = await self.start("dacapo", "serve", "--json", "--db", f"{folder}/bus.db", "--listen", "127.0.0.1:0")
        address = json.loads(await said.readline())["bus"]
        await self.start(sys.executable, "service.py", DACAPO_BUS=address)

        async with asyncio.timeout(60), Bus(address) as bus:
            await bus.publish(NewEvent("Added", "shelf-a", {"count": 1}))
            await bus.publish(*(NewEvent("Ordered", key, {"shelf": "shelf-a", "count": 1}) for key in ("order-1", "order-2")))
            decisions = bus.follow(types=["Confirmed", "Declined"])
            self.assertEqual([(await anext(decisions)).type for _ in range(2)], ["Confirmed", "Declined"])
            await decisions.aclose()
