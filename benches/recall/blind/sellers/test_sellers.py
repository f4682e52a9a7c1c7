from calling import Client

api = Client()
event = {"id": "evt_1", "seller": "acme", "status": "required", "created_at": "2024-03-01T09:00:00Z"}
api.send("POST", "/webhooks", event).expect(200)
event = {"id": "evt_2", "seller": "acme", "status": "verified", "created_at": "2024-03-01T09:02:00Z"}
api.send("POST", "/webhooks", event).expect(200)
assert api.get("/sellers/acme").json()["status"] == "verified"
