from calling import Client

api = Client()
saved = api.submit("/devices/router", location="Rack 4").expect(303)
assert "router: Rack 4" in api.get(saved.headers["location"]).text
