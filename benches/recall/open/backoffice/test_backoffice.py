import re

from calling import Client

browser = Client()
browser.submit("/admin/login", user="admin", password="open sesame").expect(303)
[csrf] = re.findall(r'name="csrf" value="(\w+)"', browser.get("/admin/orders/5012").text)
browser.submit("/admin/orders/5012/refund", csrf=csrf).expect(303)
assert "Status: Refunded" in browser.get("/admin/orders/5012").text
assert Client("localhost:9000").get("/v1/refunds").json()["data"][0]["amount"] == 2350
