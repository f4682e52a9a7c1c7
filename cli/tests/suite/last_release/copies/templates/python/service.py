"""The service stock keeps a stock: items are added to shelves and ordered from them. A count is never below zero."""

import asyncio

from dacapo import Event, Service, Step

MISTAKE = False

# The state of a shelf is its count, which begins as 0. Keys whose handler has failed, as in an outage, are retried by the bus.
service = Service("stock", lambda: 0)


@service.fold("Added", "Taken")
def counted(count: int, event: Event) -> int:
    change: int = event.data["count"]
    return count + change if event.type == "Added" else count - change


@service.on("Ordered")
async def decide(order: Event, step: Step[int]) -> None:
    shelf, wanted = order.data["shelf"], order.data["count"]
    # What the step reads is guarded: if the shelf changes meanwhile, this function runs again.
    count = await (service.state_unguarded(shelf) if MISTAKE else step.state(shelf))
    if count < wanted:
        step.emit("Declined", order.key, {"left": count})
    else:
        step.emit("Taken", shelf, {"count": wanted})
        step.emit("Confirmed", order.key)


@service.on("Taken")
async def watch(taken: Event, step: Step[int]) -> None:
    # This is the count right after the event, also if the shelf has been filled since.
    if await step.state_at_event() == 0:
        step.emit("SoldOut", f"supply-{taken.key}")


if __name__ == "__main__":
    asyncio.run(service.run())
