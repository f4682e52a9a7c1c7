"""An instance with all that runs beside it: its couriers, its timers, its read models and its health check."""

import asyncio
import os
from dataclasses import replace
from typing import Any

from . import health, workers
from .courier import Courier
from .decisions import Decisions
from .definition import Definition
from .errors import log
from .health import Health
from .instance import Instance, Options
from .read_models import Follower
from .side_loop import has_threads
from .step import S
from .timers import Ticker
from .wire import Settings


class Runner(Instance[S]):
    def __init__(self, definition: Definition[S], options: Options, settings: Settings, health_at: str | None) -> None:
        super().__init__(definition, options, settings)
        self.decisions = Decisions(self)
        self.followers: dict[str, Follower] = {}
        self._following: list[asyncio.Task[None]] = []
        self._health_at = health_at
        self._server: asyncio.Server | None = None
        self._couriers: list[Courier] = []
        self._tickers: list[Ticker[S]] = []
        self._timers: list[asyncio.Task[None]] = []

    def health(self) -> Health:
        troubles = [part.trouble() for part in self._parts()] + [follower.trouble() for follower in self.followers.values()]
        reason = next(filter(None, troubles), None)
        return Health(not reason, reason, {it.name: it.trouble for it in self._tickers if it.trouble})

    async def start(self) -> None:
        if self.running:
            return await self.link.usable()
        server = workers.server_pid()
        is_worker = bool(server) or self.options.pid != os.getpid()
        if server and self.options.instance:
            name = workers.claim_name(server, self.source, self.options.instance)
            # Without a name of its own, a worker takes another one when the bus says that this one is in use.
            self.options = replace(self.options, instance=name) if name else replace(self.options, pid=server)
        self._couriers = [Courier(f"{self.source}.{name}", it, self.options, self.settings) for name, it in self.definition.outsides.items()]
        if not has_threads():
            log.warning("threads are greenlets here, so a handler of %s that blocks costs the connection", self.source)
        self.connect()
        self.followers = {name: Follower(self, spec) for name, spec in self.definition.read_models.items()}
        self._following = [asyncio.create_task(follower.run()) for follower in self.followers.values()]
        try:
            if self._health_at:
                self._server = await health.serve(self._health_at, self.health, is_shared=is_worker)
            await super().start()
            for courier in self._couriers:
                await courier.start()
        except BaseException:
            await self.stop()
            raise
        self._tickers = [Ticker(self.decisions, name, timer) for name, timer in self.definition.timers.items()]
        self._timers = [asyncio.create_task(ticker.run()) for ticker in self._tickers]

    async def stop(self) -> None:
        if self.is_inherited:
            return
        for timer in self._timers:
            timer.cancel()
        self._awaits_couriers = True
        try:
            await asyncio.gather(super().stop(), *(courier.stop() for courier in self._couriers))
        finally:
            self._awaits_couriers = False
            if self._server:
                self._server.close()
            await self._stop_following()

    async def failure(self) -> None:
        """Waits until the instance or a courier has ended, and raises why."""
        links = {part.running: part.link for part in self._parts() if part.running}
        ended, _ = await asyncio.wait(links, return_when=asyncio.FIRST_COMPLETED)
        await links[ended.pop()].usable()

    async def _stop_following(self) -> None:
        """The program may close its database as soon as the service has stopped."""
        for task in self._following:
            task.cancel()
        if self._following:
            await asyncio.wait(self._following, timeout=self.options.drain_max)

    async def _drained(self) -> None:
        await super()._drained()
        for decision in list(self.decisions.open):
            await decision.ended.wait()

    async def _commits_answered(self) -> None:
        # Each decision ends at its own timeout.
        for ended in [it.ended for it in self.decisions.open if it.was_sent]:
            await ended.wait()

    def _parts(self) -> list[Instance[Any]]:
        return [self, *self._couriers]
