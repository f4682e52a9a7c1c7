from calling import Client

browser = Client()
browser.submit("/login", card="70412", pin="2580").expect(303)
browser.submit("/shelf/add", title="Middlemarch").expect(303)
assert "Middlemarch" in browser.get("/shelf").text
