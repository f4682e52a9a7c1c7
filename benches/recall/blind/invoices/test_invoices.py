import os

from calling import Client

api = Client()
for customer in ("Acme", "Globex"):
    invoice = api.send("POST", "/invoices", {"customer": customer}, key=os.urandom(16).hex()).expect(201).json()
    api.send("POST", f"/invoices/{invoice['id']}/print", {}).expect(200)
assert [invoice["number"] for invoice in api.get("/invoices").json()] == [1001, 1002]
