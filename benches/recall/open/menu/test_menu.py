from calling import Client

api = Client()
api.send("PUT", "/dishes/leek-soup", {"name": "Leek soup", "price": "6.50"}).expect(200)
assert api.get("/dishes/leek-soup").json()["price"] == "6.50"
api.send("PUT", "/dishes/leek-soup", {"name": "Leek soup", "price": "7.00"}).expect(200)
assert api.get("/dishes/leek-soup").json()["price"] == "7.00"
