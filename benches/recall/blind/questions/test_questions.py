import os

from calling import Client

api = Client()
created = api.send("POST", "/questions", {"statement": "Add 2 and 3.", "marks": 1}, key=os.urandom(16).hex()).expect(201).json()
path = f"/questions/{created['id']}"
api.send("PUT", path, api.get(path).json() | {"marks": 2}).expect(200)
question = api.get(path).json()
assert (question["statement"], question["marks"]) == ("Add 2 and 3.", 2)
