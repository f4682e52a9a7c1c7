"""A plugin of pytest that patches Flask in every case."""

import pytest
from flask import Flask


@pytest.fixture(autouse=True)
def own_responses(monkeypatch):
    monkeypatch.setattr(Flask, "response_class", type("Response", (Flask.response_class,), {}))
