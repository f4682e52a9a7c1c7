"""The response in a `RequestAnswered`: its status, its headers, and its body as a text of JSON."""

import base64
import json
from collections.abc import Iterable
from dataclasses import dataclass
from typing import Any, Literal, Self

from . import exact
from .data import plain
from .errors import Declined, Refused
from .events import Frame
from .limits import DATA_BYTES_MAX

Header = tuple[str, str]

JSON_TYPE = "application/json"


class HttpRefusal(Declined):
    """A refusal that a route has raised as its framework's exception. A repeat raises that again, for the app's handlers."""

    def __init__(self, message: str, data: Any, *, status: int, headers: Iterable[Header]) -> None:
        super().__init__(message, data, status=status)
        self.headers = tuple((name.lower(), value) for name, value in headers)


class ResponseTooLarge(Refused):
    def __init__(self, size: int) -> None:
        why = f"the log keeps each response, and this one would take {size} bytes of at most {DATA_BYTES_MAX}"
        super().__init__("data_too_large", f"the decision has no effect: {why}; return less, and serve the rest from a route that only reads")


@dataclass(frozen=True, slots=True)
class KeptResponse:
    status: int
    body: str
    body_encoding: Literal["text", "base64"] | None = None
    """Without it, `body` is the response. With it, `body` is a string of JSON that holds the response."""
    headers: tuple[Header, ...] | None = None
    raised: bool = False
    """Whether it is an `HttpRefusal`."""

    @classmethod
    def of_value(cls, status: int, value: object) -> Self:
        return cls(status, exact.dumps(value, ensure_ascii=False))

    @classmethod
    def of_refusal(cls, refusal: Declined) -> Self:
        body = exact.dumps(plain({"error": refusal.message, "data": refusal.data}), ensure_ascii=False)
        if isinstance(refusal, HttpRefusal):
            return cls(refusal.status, body, headers=refusal.headers or None, raised=True)
        return cls(refusal.status, body)

    @classmethod
    def of_content(cls, status: int, headers: Iterable[Header], content: bytes | None) -> Self:
        """`content` is `None` for a status that allows no body."""
        if content and len(content) > DATA_BYTES_MAX:
            raise ResponseTooLarge(len(content))
        kept = [header for header in headers if header[0] != "content-length"]
        body, encoding = ("null", None) if content is None else _encoded(content, dict(kept).get("content-type", ""))
        if not encoding:
            kept = [header for header in kept if header != ("content-type", JSON_TYPE)]
        # Even an empty list tells a returned 4xx from a refusal.
        return cls(status, body, encoding, tuple(kept) if kept or status >= 400 else None)

    def content(self) -> bytes:
        if not self.body_encoding:
            return self.body.encode()
        text: str = json.loads(self.body)
        return text.encode() if self.body_encoding == "text" else base64.b64decode(text)

    def to_frame(self) -> Frame:
        frame: Frame = {"status": self.status, "body": self.body}
        if self.body_encoding:
            frame["body_encoding"] = self.body_encoding
        if self.headers is not None:
            frame["headers"] = [list(header) for header in self.headers]
        if self.raised:
            frame["raised"] = True
        return frame


NO_RESULT = KeptResponse(200, "null")


def is_json_type(content_type: str) -> bool:
    media_type = content_type.partition(";")[0].strip().lower()
    return media_type == JSON_TYPE or media_type.endswith("+json")


def check_size(answer: Frame) -> None:
    """The bus would refuse it too, but name only an event that the program has never emitted."""
    # No character takes more than six bytes, and the rest of an answer is small.
    if len(answer["body"]) > DATA_BYTES_MAX // 8 and (size := len(exact.for_wire(answer))) > DATA_BYTES_MAX:
        raise ResponseTooLarge(size)


def _encoded(content: bytes, content_type: str) -> tuple[str, Literal["text", "base64"] | None]:
    try:
        text = content.decode()
    except UnicodeDecodeError:
        return f'"{base64.b64encode(content).decode()}"', "base64"
    return (text, None) if is_json_type(content_type) and _is_json(text) else (exact.dumps(text, ensure_ascii=False), "text")


def _is_json(text: str) -> bool:
    try:
        _STRICT_DECODER.decode(text)
    except (ValueError, RecursionError):
        return False
    return True


# `int` raises for the constants that JSON lacks, such as `NaN`.
_STRICT_DECODER = json.JSONDecoder(parse_constant=int)
