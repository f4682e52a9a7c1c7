from calling import Client

login = Client().send("POST", "/auth/token", {"username": "ivo", "password": "correct horse"}).expect(200).json()
api = Client(bearer=login["access_token"])
api.send("POST", "/teams", {"slug": "rowing"}).expect(201)
team = api.get("/teams/rowing").json()
assert (team["role"], team["channels"][0]["name"]) == ("owner", "general")
