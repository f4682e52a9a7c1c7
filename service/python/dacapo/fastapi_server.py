"""The server of uvicorn that `serve` runs."""

import asyncio
import signal
import socket
import time
from types import FrameType
from typing import Any

import uvicorn
from fastapi import FastAPI


class Server(uvicorn.Server):
    """Stops the service at a signal, and goes on listening until it has ended. So its keys move soon, and no connection is refused."""

    _signalled: asyncio.Future[None] | None = None

    def handle_exit(self, sig: int, frame: FrameType | None) -> None:
        # The base class would raise the signal again in the end, so that an orderly stop looks like a kill.
        self.force_exit, self.should_exit = self.should_exit and sig == signal.SIGINT, True
        if self._signalled:
            self._signalled.get_loop().call_soon_threadsafe(self._signalled.cancel)

    async def main_loop(self) -> None:
        """The base class looks for a signal ten times a second. Those are most wake-ups of an idle process, and a simulation pays for each."""
        running, self._signalled = self._state.dacapo_running, asyncio.get_running_loop().create_future()
        # The tick renews the header `Date`.
        while not await self.on_tick(0) and not running.done():
            await asyncio.wait([running, self._signalled], timeout=1, return_when=asyncio.FIRST_COMPLETED)

    async def shutdown(self, sockets: list[socket.socket] | None = None) -> None:
        if self.config.timeout_lame_duck > 0:
            await self._serve_as_lame_duck()
        self._state.dacapo_running.cancel()
        await self._state.dacapo_service.stop()
        await super().shutdown(sockets)

    async def _serve_as_lame_duck(self) -> None:
        """Goes on serving until a load balancer has noticed. The base class would do so only after the service has stopped."""
        seconds, self.config.timeout_lame_duck = self.config.timeout_lame_duck, 0
        self.server_state.lame_duck = self._state.dacapo_is_lame_duck = True
        for connection in list(self.server_state.connections):
            connection.retire(within=seconds / 2)
        end = time.monotonic() + seconds
        while time.monotonic() < end and not self.force_exit and not self._state.dacapo_running.done():
            await self.on_tick(0)
            await asyncio.sleep(0.1)

    @property
    def _state(self) -> Any:
        assert isinstance(self.config.app, FastAPI)
        return self.config.app.state
