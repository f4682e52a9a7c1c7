"""Records the test client of Starlette and FastAPI, and httpx over ASGI."""

from __future__ import annotations

import sys
from collections.abc import Callable
from typing import Any

from .events import around, noting
from .exchange import Exchange, header_list, is_serving, serving
from .mocks import name_of


def patch_starlette(module: Any) -> None:
    # Before version 0.21, the client was built on requests.
    transport = getattr(module, "_ASGIAdapter", None) or module._TestClientTransport
    around(transport, "__init__")(wrap_application)


def patch_httpx(module: Any) -> None:
    around(module.ASGITransport, "__init__")(wrap_application)


def wrap_application(original: Any, transport: Any, *args: Any, **kwargs: Any) -> None:
    original(transport, *args, **kwargs)
    transport.app = Recorded(transport.app)


class Recorded:
    """An application whose requests are reported. Tests may reach its attributes through the transport."""

    def __init__(self, application: Any) -> None:
        vars(self)["__wrapped__"] = application

    def __getattr__(self, name: str) -> Any:
        return getattr(vars(self).get("__wrapped__"), name)

    def __setattr__(self, name: str, value: object) -> None:
        setattr(self.__wrapped__, name, value)

    async def __call__(self, scope: dict[str, Any], receive: Any, send: Any) -> Any:
        if scope["type"] != "http" or is_serving.get():
            return await self.__wrapped__(scope, receive, send)
        exchange, path = Exchange.of_asgi(scope), scope["path"]
        # The application might not read the body.
        unread = [await receive()]
        while unread[-1].get("more_body"):
            unread.append(await receive())
        for message in unread:
            exchange.request_body += message.get("body", b"")

        async def receive_again() -> Any:
            return unread.pop(0) if unread else await receive()

        async def copy_and_send(message: dict[str, Any]) -> None:
            if message["type"] == "http.response.start":
                message = {**message, "headers": list(message.get("headers", []))}
                exchange.status, exchange.headers = message["status"], header_list(message["headers"])
            exchange.body += message.get("body", b"")
            await send(message)

        await with_async_drivers(exchange.begin)
        try:
            with serving():
                return await self.__wrapped__(scope, receive_again, copy_and_send)
        finally:
            with noting("the route or the overrides of a request are unknown"):
                exchange.route = route_of(path, scope["path_params"]) if "path_params" in scope else None
                overrides = getattr(scope.get("app"), "dependency_overrides", {})
                dependant = getattr(scope.get("route"), "dependant", None)
                exchange.mocks.called += overridden(dependant, overrides) if dependant else []
                exchange.forced_authentication = bool(dependant) and skips_security(dependant, overrides)
            await with_async_drivers(exchange.end)


async def with_async_drivers(step: Callable[[], None]) -> None:
    """SQLAlchemy gives asynchronous drivers a synchronous interface, which works only inside its greenlet."""
    if "sqlalchemy.ext.asyncio" in sys.modules and "greenlet" in sys.modules:
        await sys.modules["sqlalchemy.util"].greenlet_spawn(step)
    else:
        step()


def route_of(path: str, parameters: dict[str, object]) -> str:
    """The router's own pattern lacks the prefixes of mounts, so the parameters are put back into the path."""
    path += "/"
    for name, value in parameters.items():
        path = path.replace(f"/{value}/", f"/{{{name}}}/", 1)
    return path[:-1]


def overridden(dependant: Any, overrides: dict[object, object]) -> list[str]:
    """The overrides that FastAPI calls for a route."""
    if dependant.call in overrides:
        return [f"dependency_overrides[{name_of(dependant.call)}]"]
    return [name for it in dependant.dependencies for name in overridden(it, overrides)]


def skips_security(dependant: Any, overrides: dict[object, object], is_replaced: bool = False) -> bool:
    """Whether a dependency of FastAPI that is overridden would have asked for credentials."""
    is_replaced = is_replaced or dependant.call in overrides
    if is_replaced and isinstance(dependant.call, sys.modules["fastapi.security.base"].SecurityBase):
        return True
    return any(skips_security(it, overrides, is_replaced) for it in dependant.dependencies)
