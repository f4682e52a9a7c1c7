from calling import Client

api = Client()
api.send("PUT", "/carts/first", {"sku": "lamp", "quantity": 2}).expect(200)
assert api.send("POST", "/carts/first/checkout", {}).expect(201).json()["total"] == 9800

api.send("PUT", "/carts/second", {"sku": "lamp", "quantity": 2}).expect(200)
api.send("POST", "/carts/second/checkout", {}).expect(409)
assert api.get("/products").json()[0]["stock"] == 1
