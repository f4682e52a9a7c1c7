"""The states that a step has read, for a second run on the very same ones."""

from typing import Generic

from .copies import Uncopyable
from .step import Known, S


class RecordedReads(Generic[S]):
    def __init__(self) -> None:
        self.is_replaying = False
        # Whether a second run would get all that the first one has read.
        self.is_complete = True
        self._states: dict[str, Known[S]] = {}

    def record(self, key: str, known: Known[S]) -> Known[S]:
        """Returns what the reader is to get. No fold changes that, so the reader gets just what was recorded."""
        try:
            kept = Known(known.private_state(), known.version, known.since, known.through, known.immutable_parts)
        except Uncopyable:
            self.is_complete = False
            return known
        if self._states.setdefault(key, kept).since != kept.since:
            self.is_complete = False
        return kept

    def replay(self, keys: list[str]) -> list[Known[S]] | None:
        """`None` unless all of these keys were read by an earlier run."""
        return [self._states[key] for key in keys] if self.is_replaying and all(key in self._states for key in keys) else None
