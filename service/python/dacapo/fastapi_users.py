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

_ID_FIELDS = ("identity", "id", "user_id", "sub", "username")
_USUAL_HEADERS = ("authorization", "x-api-key")
# A `Header()` parameter is a login only under one of these names. Other secrets, such as one-time codes, may change between retries.
_LOGIN_HEADER = re.compile("(x-)?(api-?key|session-id|(access|api|auth|session|user)-token)")
# FastAPI's manual signs in by these. Beside `Authorization`, they are something else.
_PLAIN_TOKENS = ("token", "x-token")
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
                # Two issuers of tokens may give one id to different users.
                return f"{issuer} {id}" if isinstance(issuer := _field(user, "iss"), str) else str(id)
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
    for place, name in [*usual, *sorted(set(_declared(dependant, "authorization" in sent.headers)).difference(usual))]:
        if place == "header":
            yield name, ", ".join(sent.headers.getlist(name))
        else:
            yield name, (cookie_parser(cookies) if place == "cookie" else QueryParams(sent.query)).get(name)
    # Unrelated cookies change between the copies of a request.
    if not sent.headers.get("authorization", "").lower().startswith("bearer "):
        yield "cookie", cookies


def _declared(dependant: Dependant, has_authorization: bool) -> Iterator[tuple[str, str]]:
    """The place and the name of each credential that a route or its dependencies declare."""
    if isinstance(scheme := dependant.call, APIKeyBase):
        place, name = scheme.model.in_.value, scheme.model.name
        yield place, name.lower() if place == "header" else name
    for header in dependant.header_params:
        name = header.alias.lower()
        if _LOGIN_HEADER.fullmatch(name) or (name in _PLAIN_TOKENS and not has_authorization):
            yield "header", name
    for dependency in dependant.dependencies:
        yield from _declared(dependency, has_authorization)
