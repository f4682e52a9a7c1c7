/** What only the adapter for Express does, on a real bus. `DACAPO` names the binary. `puppet.js --express` serves the scenarios. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";

import express from "express";

import { decision, handleErrors } from "../src/express.js";
import { Service } from "../src/index.js";

interface Answered {
  status: number;
  request: { route: string; parameters: object; time: number };
}

const folder = mkdtempDisposableSync(join(tmpdir(), "express-"));
const bus = spawn(process.env.DACAPO ?? "dacapo", ["serve", "--json", "--db", join(folder.path, "bus.db"), "--listen", "127.0.0.1:0"]);
const [listening] = (await once(createInterface(bus.stdout), "line")) as [string];
const address = (JSON.parse(listening) as { bus: string }).bus;
const service = new Service("shop", () => 0, { address });

const tellTime = decision(service, 201, (_step, _request, { time }) => ({ time }));
const router = express.Router().post(["/notes/:token{/:page}", /^\/old\/\d+$/], tellTime).post("/orders/:id", tellTime);
router.post("/cancel/:status", decision(service, 204, (_, { params }) => {
  if (params.status !== "0") throw Object.assign(new Error("not now"), { status: Number(params.status), expose: true });
}));
service.fold("Used", (count) => count + 1);
router.post("/keys/:name", decision(service, 200, (step, { params, body }) => {
  step.schedule("Due", `order-${params.name}`, null, { afterMs: 60_000 });
  step.emit("Used", params.name === "own" ? "the\nprogram's" : (body as { key: string }).key, null);
}));
router.post("/read/:name", async ({ params }, response) => void response.json(await service.state(`order-${params.name}`)));
const server = express().set("env", "test").use(express.json()).use("/tenants/:tenant", router).use(router, handleErrors).listen(0, "127.0.0.1");

function post(path: string, key = path, body = "{}"): Promise<Response> {
  const headers = { "Idempotency-Key": key, "Content-Type": "application/json" };
  return fetch(`http://127.0.0.1:${(server.address() as AddressInfo).port}${path}`, { method: "POST", headers, body });
}

async function lastRecords(count: number): Promise<Answered[]> {
  const { events } = (await (await fetch(`${address}/v1/events?requests=true&type=RequestAnswered`)).json()) as { events: { data: Answered }[] };
  return events.slice(-count).map(({ data }) => data);
}

try {
  await Promise.all([service.start(), once(server, "listening")]);

  await test("the record has the route, its parameters, and the time that the decision saw", async () => {
    const [first, repeat] = [await post("/orders/7?tag=a&id=8"), await post("/orders/7?tag=a&id=8")];
    const { time } = (await first.json()) as { time: number };
    assert.deepEqual([first.status, repeat.status, await repeat.json()], [201, 201, { time }]);
    const { request } = (await lastRecords(1))[0] ?? assert.fail();
    assert.deepEqual([request.route, request.parameters, request.time], ["/orders/{id}", { id: "7", tag: "a" }, time * 1000]);
  });

  await test("no value of a path enters the recorded route", async () => {
    for (const path of ["/tenants/a%20b/orders/7", "/notes/sesame", "/old/7"]) await post(path);
    assert.deepEqual((await lastRecords(3)).map(({ request }) => [request.route, request.parameters]), [
      ["/{segment1}/{segment2}/orders/{id}", { segment1: "tenants", segment2: "a b", id: "7" }],
      ["/{segment1}/{token}", { segment1: "notes", token: "(secret)" }],
      ["/{segment1}/{segment2}", { segment1: "old", segment2: "7" }],
    ]);
  });

  await test("an exposed error is a kept refusal unless clients repeat it", async () => {
    for (const status of [404, 429, 503, 0]) assert.equal((await post(`/cancel/${status}`)).status, status || 204);
    assert.deepEqual((await lastRecords(2)).map(({ status }) => status), [404, 204]);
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
      assert.deepEqual([response.status, Object.keys((await response.json()) as object)], [400, ["error"]]);
    }
  });
} finally {
  server.close();
  await service.stop();
  bus.kill();
  await once(bus, "exit");
  folder.remove();
}
