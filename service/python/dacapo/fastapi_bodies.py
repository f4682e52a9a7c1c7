"""Reads the body of a decision's request within its limits, as the route sees it and as the client has sent it."""

import contextlib
from collections.abc import Iterator
from typing import Any

from fastapi import HTTPException, Request
from starlette.datastructures import FormData
from starlette.formparsers import MultiPartException
from starlette.types import Message, Receive

from .fastapi_entrance import BODY_BYTES_MAX, SentRequest
from .fastapi_forms import Form
from .kept_responses import is_json_type

# A body that is read as a stream, such as a form with files, has no more bytes.
STREAM_BYTES_MAX = 1 << 30

_MULTIPART, _URL_ENCODED = "multipart/form-data", "application/x-www-form-urlencoded"


class BodyReader:
    """Stands between a route and its `receive`. The files of the request stay readable until `files` is closed."""

    def __init__(self, sent: SentRequest, receive: Receive) -> None:
        self.sent, self._receive = sent, receive
        self.files = contextlib.ExitStack()
        self.form: Form | None = None
        self.size = 0
        length = sent.headers.get("content-length", "")
        self._announced_size = int(length) if length.isdecimal() else 0
        self._media_type = sent.headers.get("content-type", "").partition(";")[0].strip().lower()
        self._may_stream = not is_json_type(self._media_type) and self._media_type != _URL_ENCODED
        self._limit = STREAM_BYTES_MAX if self._may_stream else BODY_BYTES_MAX
        self._is_parsing_form = False
        self._first_chunk: bytes | None = None

    @property
    def is_json(self) -> bool:
        return not self._media_type or is_json_type(self._media_type)

    async def receive(self) -> Message:
        _check_size(self._announced_size, self._limit)
        message = await self._receive()
        self.size += len(chunk := message.get("body", b""))
        _check_size(self.size, self._limit)
        if self._is_parsing_form and self._first_chunk is None:
            self._first_chunk = chunk
            # A middleware that changes a form has read all of it by now. Any other form may be too large to be noted.
            if self._media_type == _MULTIPART and not self.sent.is_complete:
                self.sent.ignore_body()
        return message

    @contextlib.contextmanager
    def watching(self, request: Request) -> Iterator[None]:
        """Notices how FastAPI and dependencies read the body. It changes the request itself, whose class may be the app's own."""
        read_body, parse_form = request.body, request._get_form

        async def body() -> bytes:
            self._limit = BODY_BYTES_MAX
            return await read_body()

        async def form(**limits: Any) -> FormData:
            self._is_parsing_form = True
            data = await parse_form(**limits)
            await self._take(data)
            return data

        vars(request).update(body=body, _get_form=form)
        try:
            yield
        finally:
            del vars(request)["body"], vars(request)["_get_form"]

    async def seen_body(self, request: Request) -> object:
        """The bytes of the body, or its fields if it was read as a form."""
        if request._form is not None:
            await self._take(request._form)
        try:
            body = await request.body()
        except RuntimeError:
            # It was read as a stream.
            return self.form.fields() if self.form else {}
        _check_size(len(body), BODY_BYTES_MAX)
        return body

    async def sent_body(self, seen: object) -> object:
        """The body before any middleware: its bytes, or the fields of its form."""
        body: object = self.sent.body()
        # The same content need not be compressed to the same bytes twice.
        if body is None or ("content-encoding" in self.sent.headers and seen):
            body = self.form.as_parsed if self.form else seen
        if self._media_type not in (_MULTIPART, _URL_ENCODED) or not isinstance(body, bytes):
            return body
        if self.form and body == self._first_chunk:
            return self.form.as_parsed
        try:
            return await self._parsed(body)
        except (MultiPartException, AssertionError):
            # Starlette asserts that a parser is installed, which a route without form parameters does not need.
            return self.form.as_parsed if self.form else body

    async def _take(self, data: FormData) -> None:
        if not self.form:
            self.form = Form(data, self.files)
            await self.form.digest()
            _check_size(sum(len(value) for _, value in data.multi_items() if isinstance(value, str)), BODY_BYTES_MAX)

    async def _parsed(self, body: bytes) -> dict[str, object]:
        async def receive() -> Message:
            return {"type": "http.request", "body": body}

        async with Request({"type": "http", "headers": self.sent.headers.raw}, receive).form() as data:
            await (form := Form(data, self.files)).digest()
        return form.as_parsed


def _check_size(size: int, limit: int) -> None:
    if size > limit:
        raise HTTPException(413, f"the body has more than {limit >> 20} MiB; send less at once")
