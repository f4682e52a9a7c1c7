import re

from calling import Client

browser = Client()
browser.submit("/register", email="noor@example.org", name="Noor").expect(200)
mail = Client("localhost:9000").wait_for("/v1/emails", "noor@example.org").json()["data"][0]
[link] = re.findall(r"/confirm\S+", mail["text"])
assert "confirmed" in browser.get(link).text
assert "Noor" in browser.get("/members").text
