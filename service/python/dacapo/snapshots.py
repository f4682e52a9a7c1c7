"""The states of keys at one position of the log, while the cache goes on to later ones.

* The position is an end of the log that the bus reports after the snapshot was opened. So it is the end of a commit.
* Until it is known, deliveries of watched keys are not folded. So no state is beyond it then.
* From then on, a watched key's state is copied before the first later event is folded. So no write makes a reader begin again.
* A state that is not copied is folded anew from the log, up to its version.
"""

import contextlib
from collections.abc import Container
from typing import Any, Generic

from .copies import Uncopyable, copied
from .step import Known, S

# Copies of states that nobody has asked for yet. A step may run for minutes, and watches all keys.
SPARE_BYTES_MAX = 32 << 20
NOT_COPIED: Any = object()


class Snapshot(Generic[S]):
    def __init__(self, keys: Container[str] | None) -> None:
        """Without keys, it watches all."""
        self.position: int | None = None
        # It was closed, or the states have another generation.
        self.is_void = False
        self.kept: dict[str, Known[S]] = {}
        self._keys, self._spare_bytes = keys, 0

    def watches(self, key: str) -> bool:
        return self._keys is None or key in self._keys

    def before_fold(self, key: str, position: int, known: Known[S], weight: int) -> None:
        """`position` is that of the event that is about to be folded into `known`."""
        if self.position is not None and position > self.position and key not in self.kept and self.watches(key):
            self._spare_bytes += weight
            self.keep(key, known, copies=self._spare_bytes <= SPARE_BYTES_MAX)

    def keep(self, key: str, known: Known[S], *, copies: bool = True) -> Known[S]:
        """A fold may change a state in place, so the snapshot keeps a copy."""
        state = NOT_COPIED
        if copies:
            with contextlib.suppress(Uncopyable):
                state = copied(known.state, known.immutable_parts)
        kept = self.kept[key] = Known(state, known.version, known.since, self.position or 0, known.immutable_parts)
        return kept
