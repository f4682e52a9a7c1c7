"""Fixes the key that signs the moderator's links, and adds two comments of another reader, since nobody may vote for their own."""

from isso import config, db

store = db.SQLite3("/db/comments.db", config.load(config.default_file(), "isso.cfg"))
store.execute("UPDATE preferences SET value = 'e2e' WHERE key = 'session-key'")
store.threads.new("/old", "Old")
for text in "Old one", "Old two":
    store.comments.add("/old", {"mode": 1, "remote_addr": "192.0.2.0", "text": text})
