"""Plays the story with the test client of a framework."""

import json
from typing import Any
from unittest import TestCase

from story import CHANGES, READS, path


class Jars(TestCase):
    def play(self, client: Any) -> None:
        for action, values in CHANGES.items():
            self.assertEqual(client.post(path(action), json=values).status_code, 200)
        for action, result in READS.items():
            self.assertEqual(json.loads(client.get(path(action)).text), result)

    def test_with_flask(self) -> None:
        from with_flask import app

        self.play(app.test_client())

    def test_with_fastapi(self) -> None:
        from fastapi.testclient import TestClient
        from with_fastapi import app

        self.play(TestClient(app))
