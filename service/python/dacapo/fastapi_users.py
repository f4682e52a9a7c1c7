"""Who has sent a request, if the app names no caller. A kept response goes only to the same user."""

import contextlib
import re
from collections.abc import Iterator, Mapping
from uuid import UUID

from fastapi.dependencies.models import Dependant
from fastapi.security.api_key import APIKeyBase
from starlette.datastructures import QueryParams
from starlette.requests import cookie_parser
from starlette.types import Scope

from .fastapi_entrance import SentRequest
from .secret_names import is_secret_name

_ID_FIELDS = ("identity", "id", "user_id", "sub", "username")
_USUAL_HEADERS = ("authorization", "x-api-key")
# These headers have the names of secrets, but name no user, and may change between the copies of a request.
_SINGLE_USE = re.compile("csrf|xsrf|captcha")
# `SessionMiddleware` writes the content in Base64, and then the time and a signature.
_SIGNED_SESSION = re.compile(r"\b(ey[A-Za-z0-9+/]+=*)\.[\w-]{6}\.[\w-]{27}(?![\w.-])")


def user_of(scope: Scope, sent: SentRequest, dependant: Dependant, *, has_session: bool) -> str | None:
    """`has_session` says whether the app has accepted the cookie of a session."""
    if (id := _stable_id(scope)) is not None:
        return f"id\n{id}"
    lines = "".join(f"\n{name}: {value}" for name, value in _credentials(sent, dependant, has_session) if value)
    return f"credentials{lines}" if lines else None


def _stable_id(scope: Scope) -> str | None:
    state, session = scope.get("state") or {}, scope.get("session") or {}
    for user in (scope.get("user"), state.get("user"), state.get("user_id"), session.get("user"), session.get("user_id")):
        if user is None or _field(user, "is_authenticated") is False:
            continue
        for id in (user, *(_field(user, name) for name in _ID_FIELDS)):
            if isinstance(id, str | int | UUID) and not isinstance(id, bool) and id != "":
                return str(id)
    return None


def _field(user: object, name: str) -> object:
    # The properties of Starlette's `BaseUser` raise unless a subclass has them, and those of an ORM may need a connection.
    with contextlib.suppress(Exception):
        return user.get(name) if isinstance(user, Mapping) else getattr(user, name, None)
    return None


def _credentials(sent: SentRequest, dependant: Dependant, has_session: bool) -> Iterator[tuple[str, str | None]]:
    cookies = "; ".join(sent.headers.getlist("cookie"))
    if has_session:
        # A session is signed anew in responses, so only its content is stable.
        cookies = _SIGNED_SESSION.sub(r"\1", cookies)
    usual = [("header", name) for name in _USUAL_HEADERS]
    for place, name in [*usual, *sorted(set(_declared(dependant)).difference(usual))]:
        if place == "header":
            yield name, ", ".join(sent.headers.getlist(name))
        else:
            yield name, (cookie_parser(cookies) if place == "cookie" else QueryParams(sent.query)).get(name)
    # Unrelated cookies change between the copies of a request.
    if not sent.headers.get("authorization", "").lower().startswith("bearer "):
        yield "cookie", cookies


def _declared(dependant: Dependant) -> Iterator[tuple[str, str]]:
    """The place and the name of each credential that a route or its dependencies declare."""
    if isinstance(scheme := dependant.call, APIKeyBase):
        place, name = scheme.model.in_.value, scheme.model.name
        yield place, name.lower() if place == "header" else name
    for header in dependant.header_params:
        name = header.alias.lower()
        if name not in ("idempotency-key", "cookie") and is_secret_name(name) and not _SINGLE_USE.search(name):
            yield "header", name
    for dependency in dependant.dependencies:
        yield from _declared(dependency)
