"""Publish to Dacapo's event bus, and write event-sourced services on it."""

from .bus import Bus
from .errors import BusError, Inconsistent, LogReplaced, Refused, Unanswered
from .events import Event, History, NewEvent, Receipt
from .service import Service, Step

__all__ = [
    "Bus",
    "BusError",
    "Event",
    "History",
    "Inconsistent",
    "LogReplaced",
    "NewEvent",
    "Receipt",
    "Refused",
    "Service",
    "Step",
    "Unanswered",
]
