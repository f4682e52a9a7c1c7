from calling import Client

api = Client()
api.send("PUT", "/characters/ida", {"persona": "a pilot"}).expect(200)
api.send("PUT", "/characters/otto", {"persona": "a cook"}).expect(200)
assert [character["persona"] for character in api.get("/characters").json()] == ["a pilot", "a cook"]
