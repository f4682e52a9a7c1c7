"""Publish to Dacapo's event bus, and write event-sourced services on it."""

from .bus import Bus
from .calls import Outcome
from .changes import Appended, Change, Forgotten, Replaced
from .definition import Tick
from .errors import BusError, Declined, Inconsistent, LogReplaced, Refused, Unanswered, Unreadable
from .events import Event, History, NewEvent, Receipt
from .fixture import Fixture
from .health import Health
from .service import Service
from .step import Step

__all__ = [
    "Appended",
    "Bus",
    "BusError",
    "Change",
    "Declined",
    "Event",
    "Fixture",
    "Forgotten",
    "Health",
    "History",
    "Inconsistent",
    "LogReplaced",
    "NewEvent",
    "Outcome",
    "Receipt",
    "Refused",
    "Replaced",
    "Service",
    "Step",
    "Tick",
    "Unanswered",
    "Unreadable",
]
