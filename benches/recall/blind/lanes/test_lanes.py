from calling import Client

api = Client()
api.send("PUT", "/lanes/first", {}).expect(200)
api.send("POST", "/lanes/first/verdict", {"verdict": "passed"}).expect(200)
assert api.get("/lanes/first").json()["verdict"] == "passed"
