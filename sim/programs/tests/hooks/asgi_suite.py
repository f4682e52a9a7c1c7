"""Jars of coins with FastAPI, and their cases under pytest: one with Starlette's client, and one with httpx."""

import asyncio
import os
import sqlite3

import httpx
import pytest
from fastapi import Depends, FastAPI
from fastapi.security import HTTPBearer
from fastapi.testclient import TestClient

app = FastAPI()
database = sqlite3.connect(os.environ.get("JARS", ":memory:"), isolation_level=None, check_same_thread=False)
database.execute("create table if not exists jar (id integer primary key, coins int, lid blob)")


def user(token=Depends(HTTPBearer(auto_error=False))):
    return token


@app.get("/jars/{id}", dependencies=[Depends(user)])
def jar(id: int):
    return {"coins": database.execute("select coins from jar where id = ?", [id]).fetchone()[0]}


@app.post("/jars/{id}")
def deposit(id: int, body: dict):
    before = jar(id)
    database.execute("update jar set coins = ?", [before["coins"] + body["add"]])
    return before


@pytest.fixture(autouse=True)
def fill():
    database.execute("replace into jar values (1, 5, x'00ff')")


def test_deposits():
    with TestClient(app) as client:
        client.post("/jars/1?by=a%20b", json={"add": 1})
        assert client.get("/jars/1").json() == {"coins": 6}


def test_fails():
    transport = httpx.ASGITransport(app)
    transport.app.dependency_overrides = {user: lambda: "anybody"}
    response = asyncio.run(httpx.AsyncClient(transport=transport).get("http://test/jars/1"))
    assert response.status_code == 404
