"""The headers that a service names for an outside: the one for the idempotency key, and those of responses that it keeps.

A response may carry cookies and tokens, and the log keeps an outcome for ever. So no header is kept unasked.
"""

from collections.abc import Iterable, Mapping

from .calls import TOKEN, flaw_of_headers
from .errors import log

# The attribute of a call that names another header for its key. Only the simulator reads it.
KEY_HEADER = "dacapokeyheader"
_IDEMPOTENCY_KEY = "idempotency-key"
# With these two limits, an outcome fits into one event, however much has to be escaped.
_KEPT_HEADERS_MAX = 8
_KEPT_CHARS_MAX = 2048


class HeaderNames:
    """The names are in lower case."""

    def __init__(self, key: str | None = None, of_responses: Iterable[str] = ()) -> None:
        self.key = None if key is None else key.lower()
        self._of_responses = [name.lower() for name in ([of_responses] if isinstance(of_responses, str) else of_responses)]

    @property
    def of_key(self) -> str:
        """The header that carries the idempotency key."""
        return _IDEMPOTENCY_KEY if self.key is None else self.key

    def flaw(self) -> str | None:
        if self.of_key != _IDEMPOTENCY_KEY and flaw_of_headers({self.of_key: ""}):
            return f"{self.key!r} cannot carry its idempotency key; name a header such as PayPal-Request-Id"
        for name in self._of_responses:
            if not TOKEN.fullmatch(name):
                return f"{name!r} is no name of a header; use letters, digits and dashes"
        if len(self._of_responses) > _KEPT_HEADERS_MAX:
            return f"it keeps {len(self._of_responses)} headers of responses, the limit is {_KEPT_HEADERS_MAX}; name fewer"
        return None

    def kept(self, headers: Mapping[str, list[str]]) -> dict[str, str]:
        """What an outcome keeps of a response's headers. Repeated ones are joined by commas."""
        kept = {}
        for name in filter(headers.__contains__, self._of_responses):
            value = ", ".join(headers[name])
            if len(value) <= _KEPT_CHARS_MAX:
                kept[name] = value
            else:
                log.warning("the header %s of a response is not kept: it has over %d characters", name, _KEPT_CHARS_MAX)
        return kept
