/** What only the adapter for Express does, on a real bus. `puppet.js --express` serves the scenarios. */

import assert from "node:assert/strict";
import { once } from "node:events";
import { type AddressInfo, createServer } from "node:net";
import { test } from "node:test";

import express from "express";

import { decision, handleErrors, serve } from "../src/express.js";
import { Service } from "../src/index.js";
import { World, poster } from "./express-world.js";

await World.during(async (world) => {
  const { service } = world;
  const tellTime = decision(service, 201, (_step, _request, { time }) => ({ time }));
  const router = express.Router().post(["/notes/:token{/:page}", /^\/old\/\d+$/], tellTime).post("/orders/:id", tellTime);
  router.post("/cancel/:status", decision(service, 204, (_, { params }) => {
    if (params.status !== "0") throw Object.assign(new Error("not now"), { status: Number(params.status), expose: true });
  }));
  router.post("/keys/:name", decision(service, 200, (step, { params, body }) => {
    step.schedule("Due", `order-${params.name}`, null, { afterMs: 60_000 });
    step.emit("Used", params.name === "own" ? "the\nprogram's" : (body as { key: string }).key, null);
  }));
  router.post("/read/:name", async ({ params }, response) => void response.json(await service.state(`order-${params.name}`)));
  router.post("/notes", decision(service, 200, (step, { body }) => step.emit("Noted", "notes", { note: body as unknown })));
  router.post("/cut", decision(service, 200, (step) => step.emit("Noted", "notes", "😀".slice(0, 1))));
  const post = await world.listen(express().use(express.json({ limit: "2mb" })).use("/tenants/:tenant", router).use(router, handleErrors));

  await test("the record has the route, its parameters, and the time that the decision saw", async () => {
    const [first, repeat] = [await post("/orders/7?tag=a&id=8"), await post("/orders/7?tag=a&id=8")];
    const { time } = JSON.parse(first.text) as { time: number };
    assert.deepEqual([first.status, repeat.status, JSON.parse(repeat.text)], [201, 201, { time }]);
    const { request } = (await world.lastAnswers(1))[0] ?? assert.fail();
    assert.deepEqual([request.route, request.parameters, request.time], ["/orders/{id}", { id: "7", tag: "a" }, time * 1000]);
  });

  await test("no value of a path enters the recorded route", async () => {
    for (const path of ["/tenants/a%20b/orders/7", "/notes/sesame", "/old/7"]) await post(path);
    assert.deepEqual((await world.lastAnswers(3)).map(({ request }) => [request.route, request.parameters]), [
      ["/{segment1}/{segment2}/orders/{id}", { segment1: "tenants", segment2: "a b", id: "7" }],
      ["/{segment1}/{token}", { segment1: "notes", token: "(secret)" }],
      ["/{segment1}/{segment2}", { segment1: "old", segment2: "7" }],
    ]);
  });

  await test("an exposed error is a kept refusal unless clients repeat it", async () => {
    for (const status of [404, 429, 503, 0]) assert.equal((await post(`/cancel/${status}`)).status, status || 204);
    assert.deepEqual((await world.lastAnswers(2)).map(({ status }) => status), [404, 204]);
  });

  await test("an invalid key gets 400 if the request has brought its fault", async () => {
    const statusOf = async (path: string, key: string) => (await post(path, "one key", JSON.stringify({ key }))).status;
    for (const name of ["a%0Ab", "x".repeat(251)]) assert.deepEqual([await statusOf(`/read/${name}`, "k"), await statusOf(`/keys/${name}`, "k")], [400, 400]);
    for (const key of ["", "a\tb", "é".repeat(129), "$personal"]) assert.equal(await statusOf("/keys/a", key), 400, key);
    assert.deepEqual([await statusOf("/keys/own", "the"), await statusOf("/keys/a", "the")], [500, 200]);
  });

  await test("a malformed key or body gets 400 in JSON", async () => {
    for (const [key, body] of [["", "{}"], ["x".repeat(257), "{}"], ["k", "{"]]) {
      const response = await post("/orders/7", key, body);
      assert.deepEqual([response.status, Object.keys(JSON.parse(response.text) as object)], [400, ["error"]]);
    }
  });

  await test("input that can never be stored gets a 4xx, and the program's own fault 500", async () => {
    const nested = (levels: number) => "[".repeat(levels) + "]".repeat(levels);
    for (const body of ['["\\ud83d"]', '{"\\ud83d":1}', "[1e999]", nested(100), nested(1000), nested(50_000)]) {
      assert.equal((await post("/notes", "notes", body)).status, 400, body.slice(0, 20));
    }
    assert.equal((await post("/notes", "notes", JSON.stringify(["x".repeat(1 << 20)]))).status, 413);
    assert.deepEqual([(await post("/cut")).status, await world.events("key=notes")], [500, []]);
  });

  await test("a route that can never work is refused at the start", () => {
    assert.throws(() => decision(service, 404, () => null), /no status of a success/);
    assert.throws(() => decision(service, 200, function* () { yield 1; }), /generator/);
  });

  await test("in the lame-duck period, /readyz fails and requests are served, whatever the app's login", async () => {
    const free = createServer().listen(0, "127.0.0.1");
    await once(free, "listening");
    const { port } = free.address() as AddressInfo;
    await once(free.close(), "close");
    const duck = new Service("duck", () => 0, { address: world.address });
    const app = express().use((request, response, next) => (request.get("authorization") ? next() : response.sendStatus(401)));
    const serving = serve(app.post("/orders", decision(duck, 201, () => null)), duck, { host: "127.0.0.1", port, lameDuckMs: 3_600_000 });
    await duck.start();
    const probe = async () => (await fetch(`http://127.0.0.1:${port}/readyz`)).status;
    assert.equal(await probe(), 200);
    process.emit("SIGTERM");
    assert.deepEqual([await probe(), (await poster(port)("/orders", "duck", "", { authorization: "ann" })).status], [503, 201]);
    process.emit("SIGINT");
    await serving;
  });
});
