import hmac
import json

from calling import Client

api = Client(bearer="key_test_7")
before = api.get("/me").json()
event = json.dumps({"id": "evt_3Nq8", "type": "checkout.completed", "data": {"account": before["id"], "credits": 100}})
headers = {"Content-Type": "application/json", "X-Signature": hmac.digest(b"shared", event.encode(), "sha256").hex()}
Client().request("POST", "/webhooks/payments", event, headers).expect(200)
assert api.get("/me").json()["credits"] == before["credits"] + 100
