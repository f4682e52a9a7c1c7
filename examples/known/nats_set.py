"""Publishes to a stream of JetStream, and reads all of it in the end."""

import asyncio
from collections.abc import Awaitable, Callable
from functools import partial

import nats
from history import do, in_the_end, turns
from nats.js import JetStreamContext


def on_stream(action: Callable[[JetStreamContext], Awaitable[object]]) -> object:
    async def connected() -> object:
        async with await nats.connect("nats://nats", allow_reconnect=False, max_reconnect_attempts=1, reconnect_time_wait=0) as server:
            stream = server.jetstream(timeout=1)
            await stream.add_stream(name="set", subjects=["set"])
            return await action(stream)

    return asyncio.run(asyncio.wait_for(connected(), 3))


async def add(element: str, stream: JetStreamContext) -> None:
    await stream.publish("set", element.encode())


async def read(stream: JetStreamContext) -> list[str]:
    state = (await stream.stream_info("set")).state
    numbers = range(state.first_seq, state.last_seq + 1) if state.messages else ()
    # One round trip after the other would outlast the timeout on a slow network.
    messages = await asyncio.gather(*(stream.get_msg("set", number) for number in numbers))
    return [(message.data or b"").decode() for message in messages]


for element in turns():
    do("add", element, partial(on_stream, partial(add, element)))
in_the_end("read", partial(on_stream, read))
