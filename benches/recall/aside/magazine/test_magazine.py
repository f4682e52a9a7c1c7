from calling import Client

api, billing = Client(), Client(bearer="billing-token")


def notify(kind: str, status: str, revision: int) -> None:
    subscription = {"customer": "cus_42", "status": status, "revision": revision}
    billing.send("POST", "/billing/notify", {"eventId": f"ev-90{revision}", "kind": kind, "subscription": subscription}).expect(200)


notify("subscription.created", "active", 1)
assert api.get("/readers/cus_42/access").json()["canRead"]
notify("subscription.ended", "cancelled", 2)
assert not api.get("/readers/cus_42/access").json()["canRead"]
