"""Jars of coins with Flask, and their cases under pytest. Each case has a new file."""

import os
import sqlite3

import pytest
from flask import Flask, request

app = Flask(__name__)
app.config["JARS"] = os.environ.get("JARS")


def sql(query, *values):
    database = sqlite3.connect(app.config["JARS"], isolation_level=None)
    database.execute("create table if not exists jar (id integer primary key, coins int, lid blob)")
    return database.execute(query, values).fetchone()


def audit():
    pass


@app.route("/jars/<id>", methods=["GET", "POST"])
def jar(id):
    audit()
    (coins,) = sql("select coins from jar where id = ?", id)
    if request.method == "POST":
        sql("update jar set coins = ?", coins + request.json["add"])
    return {"coins": coins}


@pytest.fixture
def client(tmp_path):
    app.config["JARS"] = tmp_path / "jars.db"
    sql("insert into jar values (1, 5, x'00ff')")
    return app.test_client()


def test_deposits(client):
    client.post("/jars/1?by=a%20b", json={"add": 1})
    assert client.get("/jars/1").json == {"coins": 6}


def test_fails(client, monkeypatch):
    monkeypatch.setattr("sys.exit", lambda code: None)
    monkeypatch.setattr(f"{__name__}.audit", lambda: None)
    assert client.get("/jars/1").status_code == 404
