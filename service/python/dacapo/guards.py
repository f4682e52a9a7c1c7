"""What a batch demands beyond the expectations of its events.

A state depends only on the types that are folded, so a step limits its demands to those. A step that has read events may depend on any
type, and demands its keys whole.
"""

from collections.abc import Mapping, Sequence
from contextvars import ContextVar
from dataclasses import dataclass

from .events import Frame


@dataclass(frozen=True, slots=True)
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
    """Whether every event of a step's keys counts."""

    is_whole: bool = False


# That of the step whose function runs, also in the tasks that it has started.
running: ContextVar[Reach | None] = ContextVar("dacapo_reach", default=None)


def note_read_of_events() -> None:
    if reach := running.get():
        reach.is_whole = True
