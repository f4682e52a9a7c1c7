from calling import Client

api = Client()
api.submit("/login", name="ada", password="correct horse").expect(303)
assert "Welcome, ada!" in api.get("/inbox").text
