from calling import Client

api = Client()
report = api.send("POST", "/reports", {"month": "2025-11"}).expect(202).json()
api.wait_for(f"/reports/{report['id']}", "done")
assert api.get(f"/reports/{report['id']}/download").text == "north,1200\nsouth,900\n"
