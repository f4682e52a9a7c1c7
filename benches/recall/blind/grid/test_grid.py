from calling import Client

api = Client()
api.send("PUT", "/files/run.csv", {"content": "1,2,3"}).expect(200)
assert api.get("/files/run.csv").json()["content"] == "1,2,3"
