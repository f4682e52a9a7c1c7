from django.test import TestCase
from story import CHANGES, READS, path

from .models import Jar


class WithJar(TestCase):
    def setUp(self) -> None:
        self.jar = Jar.objects.create(name="rent", coins=5).pk

    def change(self, action: str) -> None:
        self.assertEqual(self.client.post(path(action, self.jar), CHANGES[action]).status_code, 200)

    def expect(self, action: str, result: object) -> None:
        self.assertEqual(self.client.get(path(action, self.jar)).json(), result)


class Story(WithJar):
    def test_all_changes_are_shown(self) -> None:
        for action in CHANGES:
            self.change(action)
        for action, result in READS.items():
            self.expect(action, result)


class Routes(WithJar):
    def test_a_rename_keeps_the_coins(self) -> None:
        self.change("rename")
        self.expect("show", {"name": "holiday", "coins": 5})

    def test_a_note_is_listed(self) -> None:
        self.change("note")
        self.expect("notes", ["hello"])

    def test_a_deposit_adds_coins(self) -> None:
        self.change("deposit")
        self.expect("show", {"name": "rent", "coins": 8})
