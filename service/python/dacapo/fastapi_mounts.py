"""Where a route of FastAPI stands: its router may be included under several prefixes, and in mounted apps."""

from collections.abc import Iterator, Sequence
from dataclasses import dataclass
from typing import Any

from fastapi import Request
from fastapi.routing import APIRoute, RouteContext, iter_route_contexts
from starlette.applications import Starlette
from starlette.routing import BaseRoute, Host, Mount, Route


@dataclass(slots=True)
class Placement:
    route: RouteContext
    """The route with the prefixes, dependencies and defaults of the routers that include it."""
    app_prefix: str = ""
    """The pattern under which its app is mounted."""
    router_prefix: str = ""
    """The pattern under which its router is mounted within that app."""


def placement_of(route: APIRoute, request: Request, outer_app: Starlette) -> Placement:
    scope = request.scope
    path = scope["path"].removeprefix(scope.get("app_root_path", scope.get("root_path", "")))
    if found := _find(route, outer_app.routes, path):
        return found
    # A function of the program may have passed the request on to an app that is not mounted.
    return _find(route, request.app.routes, scope["path"].removeprefix(scope.get("root_path", ""))) or Placement(RouteContext(route))


def all_routes(app: Any) -> Iterator[RouteContext]:
    """The routes of an app, and of all that is mounted in it."""
    for context in iter_route_contexts(getattr(app, "routes", ())):
        yield context
        if isinstance(context.original_route, Mount | Host):
            yield from all_routes(mounted_at(context))


def mounted_at(mount: RouteContext) -> Any:
    """The app or router behind the middleware of a mount."""
    app = getattr(mount.original_route, "app", None)
    while app is not None and not hasattr(app, "routes"):
        app = getattr(app, "app", None)
    return app


def _find(route: APIRoute, routes: Sequence[BaseRoute], path: str) -> Placement | None:
    # Most routes are neither this one nor hold it, and a context for each would cost time in each request.
    for context in iter_route_contexts([it for it in routes if it is route or not isinstance(it, Route)]):
        candidate = context.original_route
        if candidate is route and context.path_regex.match(path):
            return Placement(context)
        if isinstance(candidate, Host):
            prefix, rest = "", path
        elif isinstance(candidate, Mount) and (match := context.path_regex.match(path)):
            prefix, rest = str(context.path_format).removesuffix("/{path}"), f"/{match['path']}"
        else:
            continue
        app = mounted_at(context)
        if found := _find(route, getattr(app, "routes", ()), rest):
            if isinstance(app, Starlette) or found.app_prefix:
                return Placement(found.route, prefix + found.app_prefix, found.router_prefix)
            return Placement(found.route, "", prefix + found.router_prefix)
    return None
