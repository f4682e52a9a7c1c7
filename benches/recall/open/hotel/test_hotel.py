import os

from calling import Client

api = Client()
booking = api.send("POST", "/bookings", {"nights": 2}, key=os.urandom(16).hex()).expect(201).json()
api.send("POST", f"/bookings/{booking['id']}/payment", {"card": "tok_visa"}).expect(200)
booking = api.get(f"/bookings/{booking['id']}").json()
assert (booking["state"], booking["amount"]) == ("paid", 17000)
