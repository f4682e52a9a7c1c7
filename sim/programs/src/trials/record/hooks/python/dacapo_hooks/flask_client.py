"""Records the test client of Werkzeug, on which Flask's is built."""

from __future__ import annotations

import sys
from contextlib import suppress
from io import BytesIO
from typing import Any

from .events import around
from .exchange import Exchange, header_list, is_serving, serving

# The client adds its cookies, and then calls a function that Werkzeug also uses for other things.
FROM_CLIENT = "dacapo.from_client"


def patch(module: Any) -> None:
    @around(module.Client, "run_wsgi_app")
    def mark(original: Any, client: Any, environ: dict[str, Any], *args: Any, **kwargs: Any) -> Any:
        environ[FROM_CLIENT] = True
        return original(client, environ, *args, **kwargs)

    @around(module, "run_wsgi_app")
    def run(original: Any, app: Any, environ: Any, *args: Any, **kwargs: Any) -> Any:
        if not isinstance(environ, dict) or not environ.pop(FROM_CLIENT, False) or is_serving.get():
            return original(app, environ, *args, **kwargs)
        exchange = Exchange.of_wsgi(environ)
        exchange.request_body += environ["wsgi.input"].read()
        environ["wsgi.input"] = BytesIO(exchange.request_body)
        describe(exchange, app, environ)
        exchange.begin()
        try:
            with serving():
                body, status, headers = original(app, environ, *args, **kwargs)
            exchange.status, exchange.headers = int(status[:3]), header_list(headers)
            # A stream without a length may never end.
            if "content-length" in headers:
                chunks = list(body)
                exchange.body += b"".join(chunks)
                if not isinstance(body, list):
                    body = sys.modules["werkzeug.wsgi"].ClosingIterator(chunks, getattr(body, "close", None))
            return body, status, headers
        finally:
            exchange.end()


def describe(exchange: Exchange, app: Any, environ: dict[str, Any]) -> None:
    # The application may not be Flask's, or may not have the route.
    with suppress(Exception):
        exchange.forced_authentication = bool(app.config.get("LOGIN_DISABLED"))
        if not app.config.get("WTF_CSRF_ENABLED", True):
            exchange.settings.append("WTF_CSRF_ENABLED")
        rule, _ = app.url_map.bind_to_environ(environ).match(return_rule=True)
        exchange.route = rule.rule
