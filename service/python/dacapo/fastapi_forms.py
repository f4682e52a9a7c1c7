"""The form of a decision's request. Its files are digested before any dependency gets them, and each run reads them from the start."""

import contextlib
import hashlib
import os
from collections.abc import Callable
from tempfile import SpooledTemporaryFile
from typing import Any, BinaryIO

from starlette.concurrency import run_in_threadpool
from starlette.datastructures import FormData, ImmutableMultiDict, UploadFile


class Form:
    """Keeps the contents of its files until `files` is closed."""

    def __init__(self, data: FormData, files: contextlib.ExitStack) -> None:
        self._data, self._files = data, files
        self.uploads = [value for _, value in data.multi_items() if isinstance(value, UploadFile)]
        self._digests: dict[UploadFile, str] = {}
        self._contents: dict[UploadFile, bytes | BinaryIO] = {}
        self.as_parsed: dict[str, object] = {}
        """Its fields before a dependency has changed them."""

    async def digest(self) -> None:
        for upload in self.uploads:
            self._digests[upload] = await run_in_threadpool(_digest, upload.file) if _is_on_disk(upload.file) else _digest(upload.file)
        self.keep_contents()
        self.as_parsed = self.fields()

    def fields(self) -> dict[str, object]:
        return fields_of(self._data, lambda upload: {"filename": upload.filename, "sha256": self._digests[upload]})

    def keep_contents(self) -> None:
        """Takes the files as they are now. One that is closed keeps the content that it had the last time."""
        for upload in self.uploads:
            if upload.file.closed:
                continue
            upload.file.seek(0)
            self._contents[upload] = self._reopened(upload.file) if _is_on_disk(upload.file) else upload.file.read()
            upload.file.seek(0)

    def reopen(self) -> None:
        """Gives each upload a new file. The uploads stay the same objects, since a dependency's result may hold them."""
        for upload, content in self._contents.items():
            self._files.callback(upload.file.close)
            upload.file = self._in_memory(content) if isinstance(content, bytes) else self._reopened(content)

    def _in_memory(self, content: bytes) -> Any:
        """Starlette would read any other kind of file in a thread."""
        file = self._files.enter_context(SpooledTemporaryFile())
        file.write(content)
        file.seek(0)
        return file

    def _reopened(self, file: BinaryIO) -> BinaryIO:
        reopened = self._files.enter_context(open(os.dup(file.fileno()), "rb"))
        reopened.seek(0)
        return reopened


def fields_of(values: ImmutableMultiDict[str, Any], describe: Callable[[UploadFile], object] = repr) -> dict[str, object]:
    """The fields of a query or a form. A repeated name has a list."""
    lists: dict[str, list[object]] = {}
    for name, value in values.multi_items():
        lists.setdefault(name, []).append(describe(value) if isinstance(value, UploadFile) else value)
    return {name: items[0] if len(items) == 1 else items for name, items in lists.items()}


def _is_on_disk(file: BinaryIO) -> bool:
    """A spooled file has a name only once it has left memory."""
    return getattr(file, "name", None) is not None


def _digest(file: Any) -> str:
    file.seek(0)
    return hashlib.file_digest(file, "sha256").hexdigest()
