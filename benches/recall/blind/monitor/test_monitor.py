from calling import Client

api = Client(bearer="example-admin")
secret = api.send("PUT", "/tokens/reports", {}).expect(200).json()["secret"]
assert Client(bearer=secret).get("/hosts").json()[0]["name"] == "central"
assert api.send("POST", "/tokens/reports/revoke", {}).expect(200).json()["revoked"]
