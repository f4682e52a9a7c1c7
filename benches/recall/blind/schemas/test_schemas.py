from calling import Client

api = Client()
api.send("PUT", "/schemas/beamline", {"description": "neutron scans"}).expect(200)
assert api.get("/schemas/beamline").json()["description"] == "neutron scans"
api.wait_for("/schemas?q=neutron", "beamline")
