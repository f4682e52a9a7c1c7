from calling import Client

api = Client()
incident = api.send("POST", "/api/v1/incidents", {"fingerprint": "disk-web1", "summary": "Disk nearly full"}).expect(202).json()
api.wait_for(f"/api/v1/incidents/{incident['data']['id']}", "delivered")
assert api.get("/api/v1/status").json()["data"]["incidents"] == 1
