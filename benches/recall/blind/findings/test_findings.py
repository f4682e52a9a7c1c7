import os

from calling import Client

api = Client()
api.send("PUT", "/products/portal", {"shared": ["team@example.com"], "watchers": ["ada@example.com"]}).expect(200)
finding = api.send("POST", "/products/portal/findings", {"title": "Old library"}, key=os.urandom(16).hex()).expect(201).json()
api.wait_for(f"/findings/{finding['id']}", "notified")
