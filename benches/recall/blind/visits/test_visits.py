import os

from calling import Client

api = Client()
api.send("POST", "/sites/blog/hits", {"path": "/about"}, key=os.urandom(16).hex()).expect(201)
loader = api.get("/sites/blog/dashboard").json()["loader"]
assert api.wait_for(f"/sites/blog/loader/{loader}", "ready").json()["pages"] == [{"path": "/about", "count": 1}]
