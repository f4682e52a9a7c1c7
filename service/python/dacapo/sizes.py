"""Estimates how much memory a value takes."""

import gc
import sys
from types import BuiltinFunctionType, FunctionType, ModuleType

# These belong to the program, and lead to all of it.
_SHARED = (type, ModuleType, FunctionType, BuiltinFunctionType)


def size_of(value: object, limit: int = sys.maxsize) -> int:
    """The bytes of a value and of all that it refers to. Counting stops at `limit`."""
    size, pending, seen = 0, [value], set()
    while pending and size < limit:
        part = pending.pop()
        if type(part) is str or type(part) is int:
            size += part.__sizeof__()
        elif id(part) not in seen and not isinstance(part, _SHARED):
            seen.add(id(part))
            size += sys.getsizeof(part, 0)
            pending += [*part, *part.values()] if type(part) is dict else gc.get_referents(part)
    return min(size, limit)
