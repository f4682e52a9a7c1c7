"""The consumer: it answers each `Added` with a `Counted`."""

import asyncio

from dacapo import Event, Service, Step

service = Service("counter", lambda: 0)


@service.on("Added")
def count(event: Event, step: Step[int]) -> None:
    step.emit("Counted", f"count-of-{event.key}", event.id)


asyncio.run(service.run())
