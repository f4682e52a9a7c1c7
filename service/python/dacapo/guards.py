"""What a batch demands beyond the expectations of its events.

A state depends only on the types that are folded, so a step limits its demands to those. A step that has read events may depend on any
type, and demands its keys whole.
"""

from collections.abc import Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass, field
from typing import TYPE_CHECKING, Any

from .events import Frame

if TYPE_CHECKING:
    from .reads import Reads

# A step with more guards fails, so further ones need not be kept. A task that outlives its step may read for ever.
GUARDS_MAX = 1024


@dataclass(slots=True)
class Guards:
    versions: Mapping[str, int]
    only_keys: Sequence[str] = ()
    """Their guards and expectations count only events of `only_types`."""
    only_types: Sequence[str] = ()

    def to_frame(self) -> Frame:
        frame: Frame = {"guards": [{"key": key, "version": version} for key, version in self.versions.items()]}
        if self.only_keys and self.only_types:
            frame["only"] = {"keys": self.only_keys, "types": self.only_types}
        return frame


@dataclass(slots=True)
class Reach:
    """What a step has read past its own methods."""

    service: str
    reads: "Reads[Any] | None"
    """What its reads through the service go through, too. A fixture's step has none."""
    states: dict[str, int] = field(default_factory=dict)
    """The keys whose states it has read through its service, with the first versions that it saw."""
    is_whole: bool = False
    """Whether every event of the step's keys counts."""


# That of the step whose function runs, also in the tasks that it has started.
running: ContextVar[Reach | None] = ContextVar("dacapo_reach", default=None)


def reads_of_running_step() -> "Reads[Any] | None":
    reach = running.get()
    return reach.reads if reach and reach.reads and not reach.reads.has_ended else None


def note_read_of_state(service: str, key: str, version: int) -> None:
    if (reach := running.get()) and reach.service == service and len(reach.states) <= GUARDS_MAX:
        reach.states.setdefault(key, version)


def note_read_of_events() -> None:
    if reach := running.get():
        reach.is_whole = True
