// Jars of coins with Express, and their cases for any runner.
const assert = require("assert");
const express = require("express");
const Database = require("libsql");
const request = require("supertest");

const database = new Database(process.env.JARS ?? ":memory:");
database.exec("create table if not exists jar (id integer primary key, coins int, lid blob)");
let audit = () => {};

const app = express().all("/jars/:id", express.json(), (request, response) => {
  const { coins } = database.prepare("select coins from jar where id = ?").get(request.params.id);
  audit();
  setTimeout(() => {
    if (request.method === "POST") database.prepare("update jar set coins = ?").run(coins + request.body.add);
    response.json({ coins });
  }, 1);
});

exports.app = app;
exports.declare = ({ describe, beforeEach, it }, mock) =>
  describe("jars", () => {
    beforeEach(() => void database.exec("replace into jar values (1, 5, x'00ff')"));
    it("deposits", async () => {
      await request(app).post("/jars/1?by=a%20b").send({ add: 1 });
      assert.equal((await request(app).get("/jars/1")).body.coins, 6);
    });
    it("fails", async () => {
      audit = mock;
      await request(app).get("/jars/1").expect(404);
    });
  });
