"""What can go wrong."""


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


class LogReplaced(BusError):
    """The bus has another log than before, such as a restored backup. Drop what was made of the former one."""

    def __init__(self) -> None:
        super().__init__("the bus has another log than before; drop what was read of the former one")
