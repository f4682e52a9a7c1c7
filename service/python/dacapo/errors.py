"""What can go wrong."""

import logging
from typing import Any

log = logging.getLogger("dacapo")


class BusError(Exception):
    """The bus has not done what was asked."""


class Refused(BusError):
    """It will never be accepted as it is. `reason` is the protocol's word for why."""

    def __init__(self, reason: str, message: str) -> None:
        super().__init__(message)
        self.reason = reason


class Inconsistent(BusError):
    """An expectation or a guard did not hold, so nothing was published."""

    def __init__(self, key: str, head: int) -> None:
        super().__init__(f"{key} is at version {head}; read it again, and decide anew")
        self.key, self.head = key, head


class Unanswered(BusError):
    """No bus has answered in time. A publish may have taken effect: repeat it with the same events."""


class Behind(Unanswered):
    """A read model has not reached a position in time. What was written has taken effect all the same."""


class LogReplaced(BusError):
    """The bus has another log than before, such as a restored backup. Drop what was made of the former one."""

    def __init__(self) -> None:
        super().__init__("the bus has another log than before; drop what was read of the former one")


class Unreadable(Exception):
    """A form cannot read an event, so its key has no state. Fix the form, or have an administrator skip the event."""


class Declined(Exception):
    """Raise it in a decision to refuse a request. With an id, every copy of the request is declined in the same way.

    `message`, `data` and the HTTP `status` are kept in the log; a subclass is not.
    """

    is_repeat = False
    """Whether it comes from the log, since an earlier copy of the request was declined."""

    def __init__(self, message: str, data: Any = None, *, status: int = 409) -> None:
        if not 400 <= status < 500:
            raise ValueError(f"{status} is no status of a refusal; choose one from 400 to 499")
        super().__init__(message)
        self.message, self.data, self.status = message, data, status


class Lost(Exception):
    """The connection has ended before the answer came. It never reaches users: the client asks again."""


def described(error: BaseException) -> str:
    """A short text that the bus can store, whatever the error is."""
    try:
        return repr(error)[:500].encode(errors="replace").decode()
    except Exception:
        return type(error).__name__
