"""Reports the requests of test clients in the format of docs/reference/hooks.md.

A library is patched after the project has imported it, and never imported for that. The hooks do not change the outcome of
a test: their own errors become notes.
"""

from __future__ import annotations

# Every Python process of a test loads this file, and `typing` would slow its start.
TYPE_CHECKING = False
if TYPE_CHECKING:
    from importlib.machinery import ModuleSpec
    from types import ModuleType
    from typing import Any

# For each module of a library, our module and function that patch it.
PATCHES = {
    "_pytest.monkeypatch": ("mocks", "patch_monkeypatch"),
    "_pytest.runner": ("cases", "patch_pytest"),
    "cachelib.simple": ("memory", "patch_cachelib"),
    "django.core.cache.backends.locmem": ("memory", "patch_django"),
    "django.test.client": ("django_client", "patch"),
    "fakeredis": ("memory", "patch_fakeredis"),
    "httpx": ("asgi_clients", "patch_httpx"),
    "httpx2": ("asgi_clients", "patch_httpx"),
    "mock.mock": ("mocks", "patch_mock"),
    "sqlalchemy.engine": ("databases", "patch_engine"),
    "sqlalchemy.orm.session": ("databases", "patch_session"),
    "sqlite3.dbapi2": ("databases", "patch_sqlite"),
    "starlette.testclient": ("asgi_clients", "patch_starlette"),
    "unittest.case": ("cases", "patch_unittest"),
    "unittest.mock": ("mocks", "patch_mock"),
    "werkzeug.test": ("flask_client", "patch"),
}


class AfterImport:
    """A finder that lets the others find a module, and patches it once it has run."""

    def __init__(self) -> None:
        self.searching: set[str] = set()

    def find_spec(self, name: str, path: object = None, target: object = None) -> ModuleSpec | None:
        if name not in PATCHES or name in self.searching:
            return None
        from importlib.util import find_spec

        self.searching.add(name)
        try:
            spec = find_spec(name)
        finally:
            self.searching.remove(name)
        if spec and spec.loader:
            patch_after_loading(spec.loader)
        return spec


def patch_after_loading(loader: Any) -> None:
    load = loader.exec_module

    def exec_module(module: ModuleType) -> None:
        load(module)
        if module.__name__ in PATCHES:
            from importlib import import_module

            from .events import noting

            file, function = PATCHES.pop(module.__name__)
            with noting(f"{module.__name__} has no hook"):
                getattr(import_module(f"{__name__}.{file}"), function)(module)

    loader.exec_module = exec_module
