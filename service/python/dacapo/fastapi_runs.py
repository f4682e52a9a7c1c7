"""Gives each run of a decision the same inputs, and lets only the run that counts leave anything behind.

The request, the response and the background tasks stay the same objects, and their contents are reset before each run.
So a run cannot reach the next one through a dependency's result that holds them either.
"""

import dataclasses
import io
import pickle
from collections import deque
from collections.abc import Collection
from typing import Any, BinaryIO

from fastapi import BackgroundTasks, Request, Response
from pydantic import BaseModel
from starlette.background import BackgroundTask

from .fastapi_forms import Form

# What a request caches, and a run may change in place.
_CACHES = ("_json", "_cookies")
_COPIED = (dict, list, set, tuple, deque, BaseModel)


@dataclasses.dataclass(slots=True)
class _Effects:
    """What dependencies and one run have done to the objects of a request."""

    status: int
    headers: list[tuple[bytes, bytes]]
    tasks: list[BackgroundTask]
    state: dict[str, Any]
    session: dict[str, Any]
    session_flags: dict[str, Any]
    files: list[BinaryIO]


class Runs:
    """`parameters` names the arguments that FastAPI has made of the request. The others are the results of dependencies."""

    def __init__(
        self, request: Request, response: Response, tasks: BackgroundTasks, form: Form | None, arguments: dict[str, Any], parameters: Collection[str]
    ) -> None:
        self._request, self._response, self._tasks, self._form = request, response, tasks, form
        self._state: dict[str, Any] = request.scope.setdefault("state", {})
        session = request.scope.get("session")
        self._session: dict[str, Any] = session if isinstance(session, dict) else {}
        if form:
            form.keep_contents()
        self._arguments, self._attributes, self._before = arguments, dict(vars(request)), self._effects()
        caches = {name: self._attributes[name] for name in _CACHES if name in self._attributes}
        self._inputs = _Snapshot(({name: arguments[name] for name in parameters}, caches, request.path_params, self._before.session))
        self._has_begun = False
        self._ended: list[tuple[object, _Effects]] = []

    @property
    def headers_of_dependencies(self) -> list[tuple[bytes, bytes]]:
        return self._before.headers

    def parameters(self) -> dict[str, Any]:
        """A copy of the parameters as they came."""
        parameters: dict[str, Any] = self._inputs.copy()[0]
        return parameters

    def begin(self) -> dict[str, Any]:
        """Returns the arguments of a new run. The first one gets FastAPI's own, so that it needs no copy."""
        arguments = self._arguments | self._reset() if self._has_begun else self._arguments
        self._has_begun = True
        if self._form:
            self._form.reopen()
        return arguments

    def end(self, outcome: object) -> None:
        """Notes the effects of the run that has returned or raised this."""
        self._ended.append((outcome, self._effects()))

    def settle(self, outcome: object) -> None:
        """Leaves the effects of the run with this outcome, or of none if no run has had it."""
        if effects := next((effects for ended, effects in reversed(self._ended) if ended is outcome), None):
            self._apply(effects)
        elif self._has_begun:
            self._reset()
        # An exception holds its frames, and so this object.
        self._ended.clear()

    def _reset(self) -> dict[str, Any]:
        parameters: dict[str, Any]
        parameters, caches, path_parameters, session = self._inputs.copy()
        _refill(vars(self._request), self._attributes | caches)
        self._request.scope["path_params"] = path_parameters
        self._apply(dataclasses.replace(self._before, session=session))
        return parameters

    def _effects(self) -> _Effects:
        return _Effects(
            self._response.status_code,
            list(self._response.raw_headers),
            list(self._tasks.tasks),
            dict(self._state),
            dict(self._session),
            dict(getattr(self._session, "__dict__", {})),
            [upload.file for upload in self._form.uploads] if self._form else [],
        )

    def _apply(self, effects: _Effects) -> None:
        self._response.status_code = effects.status
        self._response.raw_headers[:] = effects.headers
        self._tasks.tasks[:] = effects.tasks
        _refill(self._state, effects.state)
        _refill(self._session, effects.session)
        _refill(getattr(self._session, "__dict__", {}), effects.session_flags)
        for upload, file in zip(self._form.uploads if self._form else (), effects.files):
            upload.file = file


def _refill(target: dict[str, Any], content: dict[str, Any]) -> None:
    """A session's own methods would mark it as modified."""
    dict.clear(target)
    dict.update(target, content)


class _Snapshot:
    """A value as it is now. Its collections, models and dataclasses are copied, and all other objects are shared.

    `copy.deepcopy` would walk a large body in Python, and validating it again would draw defaults such as ids anew.
    """

    def __init__(self, value: object) -> None:
        writer = _Writer(buffer := io.BytesIO(), pickle.HIGHEST_PROTOCOL)
        self._shared = writer.shared = []
        writer.dump(value)
        self._pickled = buffer.getvalue()

    def copy(self) -> Any:
        reader = _Reader(io.BytesIO(self._pickled))
        reader.shared = self._shared
        return reader.load()


def _shared_object(index: int) -> object:
    """A pickle names this function, and `_Reader` calls another in its place."""
    raise NotImplementedError


class _Writer(pickle.Pickler):
    shared: list[object]

    def reducer_override(self, value: Any) -> Any:
        if value is _shared_object or isinstance(value, _COPIED) or dataclasses.is_dataclass(type(value)):
            return NotImplemented
        self.shared.append(value)
        return _shared_object, (len(self.shared) - 1,)


class _Reader(pickle.Unpickler):
    shared: list[object]

    def find_class(self, module: str, name: str) -> Any:
        """Classes are shared like other objects, so that those of a function can be copied too."""
        return self.shared.__getitem__
