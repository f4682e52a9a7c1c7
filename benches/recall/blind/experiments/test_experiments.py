import os

from calling import Client

api = Client()
task = api.send("POST", "/tasks", {"title": "Name the colour", "reward": 50}, key=os.urandom(16).hex()).expect(201).json()
assert task in api.get("/dashboard").json()["tasks"]
