from calling import Client

api = Client()
for order, cents in ("PO-17", 12000), ("PO-18", 4550):
    draft = api.send("POST", "/v2/invoices", {"order_ref": order, "net_cents": cents}).expect(201).json()
    api.send("POST", f"/v2/invoices/{draft['id']}/issue", {}).expect(200)
assert [invoice["number"] for invoice in api.get("/v2/invoices").json()["results"]] == [1001, 1002]
