"""A test of api.py over HTTP. `dacapo sim --test` races and interrupts its requests, and compares the events that follow."""

import json
import unittest
from urllib.request import Request, urlopen


class Orders(unittest.TestCase):
    def test_the_last_item_is_ordered(self) -> None:
        body = json.dumps({"shelf": "shelf-a", "count": 1}).encode()
        for path in ("/deliveries", "/orders"):
            with urlopen(Request(f"http://localhost:8080{path}", body, {"Content-Type": "application/json"})) as response:
                self.assertEqual(response.status, 202)


if __name__ == "__main__":
    unittest.main()
