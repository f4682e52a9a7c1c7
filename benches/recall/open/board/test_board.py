from calling import Client

api = Client()
card = api.send("POST", "/api/cards", {"title": "Paint the hall"}).expect(201).json()
api.send("PATCH", f"/api/cards/{card['id']}", {"assignee": "mira"}).expect(200)
api.send("PATCH", f"/api/cards/{card['id']}", {"lane": "doing"}).expect(200)
[card] = api.get("/api/cards").json()["cards"]
assert (card["assignee"], card["lane"]) == ("mira", "doing")
