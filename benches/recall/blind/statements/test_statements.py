from calling import Client

api = Client()
lines = [{"name": "Goods", "side": "credit", "amount": 700}, {"name": "Services", "side": "credit", "amount": 250}]
api.send("PUT", "/sections/revenue", {"side": "credit", "lines": lines}).expect(200)
section = api.get("/sections/revenue").json()
assert (section["subtotal"], section["warnings"]) == (950, [])
