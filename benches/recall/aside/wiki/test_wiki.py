from calling import Client

browser = Client()
saved = browser.submit("/wiki/Kitchen", body="The kettle is on the left.").expect(303)
assert "kettle" in browser.get(saved.headers["location"]).text
assert "Kitchen" in browser.get("/wiki").text
