"""The decisions of the order service, without a bus."""

import os
import unittest
from functools import partial

os.environ["DATABASE"] = ":memory:"

from orders import PAY_WITHIN_US, Order, pay, service, table

from dacapo import Appended, Declined, Fixture, NewEvent


class Orders(unittest.IsolatedAsyncioTestCase):
    def setUp(self) -> None:
        self.fixture = Fixture(service)
        [placed] = self.fixture.given(NewEvent("OrderPlaced", "order-1", {"pence": 900, "customer": "7", "name": "Ann"}))
        table.take(Appended(placed, ""))

    async def test_a_charge_without_an_answer_is_repeated_under_its_key(self) -> None:
        _, call = await self.fixture.decide(partial(pay, "order-1"))
        [again] = await self.fixture.answer(call, None)
        self.assertEqual([it.data["call"]["request"]["idempotency_key"] for it in (call, again)], ["order-1"] * 2)
        await self.fixture.answer(again, 201)
        self.assertEqual(self.fixture.state("order-1"), Order("paid", 900))

    async def test_an_order_that_is_not_paid_in_time_cannot_be_paid(self) -> None:
        self.assertEqual(await self.fixture.tick("cancel"), [])
        self.fixture.time += PAY_WITHIN_US
        await self.fixture.tick("cancel")
        with self.assertRaisesRegex(Declined, "cancelled"):
            await self.fixture.decide(partial(pay, "order-1"))

    def test_an_amount_alone_is_an_order(self) -> None:
        self.fixture.given(NewEvent("OrderPlaced", "order-2", 5))
        self.assertEqual(self.fixture.state("order-2"), Order("placed", 5))
