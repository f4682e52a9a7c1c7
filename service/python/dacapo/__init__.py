"""Publish to Dacapo's event bus, and write event-sourced services on it."""

from .bus import Bus
from .calls import Outcome
from .changes import Appended, Change, Forgotten, Replaced
from .decisions import Decided
from .definition import Tick
from .errors import Behind, BusError, Declined, Inconsistent, LogReplaced, Refused, Unanswered, Unreadable
from .events import Event, History, NewEvent, Receipt
from .fixture import Fixture
from .health import Health
from .read_models import ReadModel
from .recorded import Request
from .service import Service
from .step import Step

__all__ = [
    "Appended",
    "Behind",
    "Bus",
    "BusError",
    "Change",
    "Decided",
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
    "ReadModel",
    "Receipt",
    "Refused",
    "Replaced",
    "Request",
    "Service",
    "Step",
    "Tick",
    "Unanswered",
    "Unreadable",
]
