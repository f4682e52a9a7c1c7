"""Records the test clients of Django, on which that of Django REST framework is built."""

from __future__ import annotations

import sys
from contextlib import suppress
from typing import Any

from .events import around, noting
from .exchange import Exchange, header_list, is_serving, serving

# Django takes any token that equals its cookie. Before version 4.1, it replaces a shorter one.
CSRF_TOKEN = "c" * 64


def patch(module: Any) -> None:
    @around(module.ClientHandler, "__call__")
    def call(original: Any, handler: Any, environ: dict[str, Any]) -> Any:
        if is_serving.get():
            return original(handler, environ)
        exchange = Exchange.of_wsgi(environ)
        take_request(exchange, handler, environ, "wsgi.input")
        exchange.begin()
        try:
            with serving():
                return take_response(exchange, original(handler, environ))
        finally:
            exchange.end()

    # It came with version 3.1.
    if not hasattr(module, "AsyncClientHandler"):
        return

    @around(module.AsyncClientHandler, "__call__")
    async def call_async(original: Any, handler: Any, scope: dict[str, Any]) -> Any:
        if is_serving.get():
            return await original(handler, scope)
        exchange = Exchange.of_asgi(scope)
        take_request(exchange, handler, scope, "_body_file")
        await module.sync_to_async(exchange.begin)()
        try:
            with serving():
                return take_response(exchange, await original(handler, scope))
        finally:
            await module.sync_to_async(exchange.end)()


def take_request(exchange: Exchange, handler: Any, request: dict[str, Any], body_key: str) -> None:
    with noting("a request of Django's client is incomplete"):
        client = sys.modules["django.test.client"]
        if body_key in request:
            exchange.request_body += request[body_key].read()
            request[body_key] = client.FakePayload(bytes(exchange.request_body))
        forced = [getattr(handler, name, None) for name in ("_force_user", "_force_token")]
        exchange.forced_authentication = any(it is not None for it in forced)
        # Each `override_settings` adds a layer. The lowest has the project's own.
        layer = client.settings._wrapped
        while type(below := vars(layer).get("default_settings")).__module__ == "django.conf":
            exchange.settings += [name for name in vars(layer) if name.isupper()]
            layer = below
        if exchange.is_secure and client.settings.SECURE_PROXY_SSL_HEADER:
            name, value = client.settings.SECURE_PROXY_SSL_HEADER
            exchange.add_missing_header(name[len("HTTP_") :].replace("_", "-").lower(), value)
        if not handler.enforce_csrf_checks and exchange.method not in ("GET", "HEAD", "OPTIONS", "TRACE"):
            add_csrf_token(exchange, client.settings)


def add_csrf_token(exchange: Exchange, settings: Any) -> None:
    """The client skips a check that the real service makes. Only the recorded request gets the token."""
    if settings.CSRF_USE_SESSIONS:
        exchange.settings.append("CSRF_USE_SESSIONS")
        return
    headers = dict(exchange.request_headers)
    # Over HTTPS, the check also asks where a request comes from.
    if "origin" not in headers and headers.get("x-forwarded-proto") == "https":
        headers.setdefault("referer", f"https://{headers.get('host')}/")
    cookies = dict(pair.strip().split("=", 1) for pair in headers.get("cookie", "").split(";") if "=" in pair)
    token = cookies.setdefault(settings.CSRF_COOKIE_NAME, CSRF_TOKEN)
    headers["cookie"] = "; ".join(f"{name}={value}" for name, value in cookies.items())
    headers[settings.CSRF_HEADER_NAME[len("HTTP_") :].replace("_", "-")] = token
    exchange.request_headers = list(dict(header_list(headers.items())).items())


def take_response(exchange: Exchange, response: Any) -> Any:
    with noting("a response to Django's client is incomplete"):
        cookies = [("set-cookie", cookie.OutputString()) for cookie in response.cookies.values()]
        exchange.status, exchange.headers = response.status_code, header_list([*response.items(), *cookies])
        if not response.streaming:
            exchange.body += response.content
    # The request may have matched no route.
    with suppress(AttributeError):
        request = getattr(response, "wsgi_request", None) or response.asgi_request
        exchange.route = "/" + request.resolver_match.route.lstrip("^").rstrip("$")
    return response
