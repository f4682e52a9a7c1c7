from calling import Client

api = Client()
api.send("PUT", "/exports/first", {"study": "1.2.840.1"}).expect(202)
assert api.wait_for("/exports/first", "completed").json()["checksum"]
