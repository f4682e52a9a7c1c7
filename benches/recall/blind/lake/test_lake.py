from calling import Client

api = Client()
api.send("PUT", "/batches/first", {"items": [3, 1, 3]}).expect(202)
assert api.wait_for("/batches/first", "compacted").json()["items"] == [1, 3]
