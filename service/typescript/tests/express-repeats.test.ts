/** Which requests the adapter for Express takes for a repeat. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { brotliCompressSync, gzipSync } from "node:zlib";

import express from "express";

import { CLIENT } from "../src/bus.js";
import { decision } from "../src/express.js";
import { MultipartForm } from "../src/multipart.js";
import { type Reply, World } from "./express-world.js";

/** "first" for a new request, "repeat", or the status of a refusal. */
function kindOf({ status, isReplayed }: Reply): string | number {
  return status >= 400 ? status : isReplayed ? "repeat" : "first";
}

function formOf(content: string | Buffer<ArrayBuffer>, note = "a"): FormData {
  const form = new FormData();
  form.set("note", note);
  form.set("list", new Blob([content]), "list.csv");
  return form;
}

await World.during(async (world) => {
  const { service } = world;
  const place = decision(service, 201, (step) => {
    step.emit("Placed", "orders", null);
    return randomUUID();
  });
  const app = express().use(express.json(), express.urlencoded(), express.raw(), (request, response, next) => {
    Object.assign(request, JSON.parse(request.get("login") ?? "{}"));
    response.locals.caller = request.get("caller");
    next();
  });
  app.post("/plain{/:id}", place).post("/orders/:id", place);
  app.post("/filled/:id", (request, _, next) => {
    [request.body, request.params.id] = [{ at: randomUUID() }, randomUUID()];
    next();
  }, place);
  app.post("/uploads", (request, _, next) => void request.resume().on("end", next), place);
  app.post("/signed", decision(service, 201, (step, _, { response }) => {
    step.emit("Signed", "erika", { name: "Erika Example" });
    response.location("/erika");
  }));
  app.post("/unpaid", decision(service, 201, (_step, _request, { response }) => response.status(402).json({ owed: 7 })));
  const post = await world.listen(app);

  await test("a response goes only to the credentials that have caused it", async () => {
    const kinds = async (key: string, ...all: Record<string, string>[]) => {
      const found = [];
      for (const headers of all) found.push(kindOf(await post("/plain", key, "{}", headers)));
      return found;
    };
    const ann = { authorization: "Bearer ann" };
    assert.deepEqual(await kinds("bearer", ann, { ...ann, cookie: "seen=1" }, { authorization: "Bearer bob" }, {}), ["first", "repeat", 422, 422]);
    assert.deepEqual(await kinds("cookie", { cookie: "s=1" }, { cookie: "s=1" }, { cookie: "s=2" }), ["first", "repeat", 422]);
    assert.deepEqual(await kinds("api", { "x-api-key": "1" }, { "x-api-key": "2" }), ["first", 422]);
    assert.deepEqual(await kinds("nobody", {}, ann), ["first", "repeat"]);
    assert.deepEqual(await kinds("caller", { ...ann, caller: "ann" }, { caller: "ann" }, { caller: "bob" }), ["first", "repeat", "first"]);
    assert.match((await post("/plain", "bearer", '{"other":1}')).text, /other credentials.*may have taken effect/);
  });

  await test("a user's stable id outlasts their credentials", async () => {
    const logins = [
      (id: string) => ({ user: { id } }),
      (sub: string) => ({ auth: { sub } }),
      (sub: string) => ({ auth: { payload: { sub } } }),
      (userId: string) => ({ session: { userId } }),
      (sessionID: string) => ({ sessionID }),
    ];
    for (const [n, login] of logins.entries()) {
      const send = async (id: string) => kindOf(await post("/plain", `login ${n}`, "{}", { login: JSON.stringify(login(id)), cookie: `s=${id}.${randomUUID()}` }));
      assert.deepEqual([await send("ann"), await send("ann"), await send("bob")], ["first", "repeat", 422]);
    }
    const withNewSession = async () => kindOf(await post("/plain", "new session", "{}", { login: JSON.stringify({ sessionID: randomUUID() }) }));
    assert.deepEqual([await withNewSession(), await withNewSession()], ["first", "repeat"]);
  });

  await test("a request is compared by what was sent, before any middleware", async () => {
    const large = Buffer.alloc(3 << 20, "\r\n--");
    const binary = { "content-type": "application/octet-stream" };
    const cases: [path: string, first: RequestInit["body"], same: RequestInit["body"], other: RequestInit["body"], headers?: Record<string, string>][] = [
      ["/filled/7", '{"a":1,"b":2}', '{ "b": 2, "a": 1 }', '{"a":1,"b":3}'],
      ["/filled/7", new URLSearchParams("a=1&b=2"), new URLSearchParams("b=2&a=1"), new URLSearchParams("a=1&b=3")],
      ["/filled/7", gzipSync('{"a":1}'), gzipSync('{"a": 1}', { level: 0 }), gzipSync('{"a":2}'), { "content-type": "application/json", "content-encoding": "gzip" }],
      ["/filled/7", brotliCompressSync("a"), brotliCompressSync("a"), brotliCompressSync("b"), { ...binary, "content-encoding": "br" }],
      ["/plain", "[12345678901234567890]", "[12345678901234567890]", "[12345678901234567891]"],
      ["/plain", Buffer.of(0xfe), Buffer.of(0xfe), Buffer.of(0xff), binary],
      ["/plain", "<a/>", "<a/>", "<b/>", { "content-type": "text/xml" }],
      ["/plain", formOf("apple"), formOf("apple"), formOf("pear")],
      ["/uploads", formOf("apple"), formOf("apple"), formOf("apple", "b")],
      ["/uploads", formOf(large), formOf(large), formOf(large.subarray(1))],
    ];
    for (const [n, [path, first, same, other, headers]] of cases.entries()) {
      const send = async (body: RequestInit["body"]) => kindOf(await post(path, `sent ${n}`, body, headers));
      assert.deepEqual([n, await send(first), await send(same), await send(other)], [n, "first", "repeat", 422]);
    }
    const send = async (path: string) => kindOf(await post(path, "parameters"));
    assert.deepEqual([await send("/filled/7?id=1"), await send("/filled/7?id=1"), await send("/filled/8?id=1"), await send("/filled/7?id=2")], ["first", "repeat", 422, 422]);
  });

  await test("a record has a digest of what was sent only if it needs one, and a removed secret still counts", async () => {
    await post("/orders/7?tag=a", "usual", '{"b": 1.0, "a": "é"}');
    await post("/filled/7", "secret", '{"password":"sesame"}');
    const members = (await world.lastAnswers(2)).map((it) => [it.sent_hash, it.secret_hash, it.user_hash, it.headers].map(Boolean));
    assert.deepEqual(members, [[false, false, false, false], [true, true, false, false]]);
  });

  await test("a record without that digest is matched by what was sent, too", async () => {
    const request = { method: "POST", route: "/filled/:id", parameters: { id: "7" }, body: { a: 1 }, status: 202 };
    await service.decide(() => "former", { id: "former", request });
    const { status, text } = await post("/filled/7", "former", '{"a":1}');
    assert.deepEqual([status, text], [202, '"former"']);
  });

  await test("a client's key and an id of the program are never each other's repeat", async () => {
    await post("/plain", "of a client");
    for (const options of [{}, { keep: true as const }]) {
      await assert.rejects(service.decide((step) => step.emit("Settled", "settled", null), { id: "of a client", ...options }), { name: "Refused", message: /collides/ });
    }
    await service.decide((step) => step.emit("Settled", "settled", null), { id: "with events" });
    await service.decide(() => 7, { id: "with a result", keep: true });
    assert.deepEqual([kindOf(await post("/plain", "with events")), kindOf(await post("/plain", "with a result"))], [422, 422]);
    assert.match((await post("/plain", "with events")).text, /may have taken effect, so check its outcome/);
  });

  await test("a forgotten record gets 409 if it had a user, and else its status without its headers", async () => {
    const ask = (path: string, body: object) => fetch(`${world.address}/v1/${path}`, { method: "POST", headers: { "content-type": "application/json" }, body: JSON.stringify(body) });
    const sendBoth = async () => [await post("/signed", "with a user", "{}", { authorization: "Bearer erika" }), await post("/signed", "without one")];
    await ask("personal", { type: "Signed", fields: ["name"] });
    await sendBoth();
    await ask("forgotten", { persons: ["erika"] });
    const [withUser, without] = await sendBoth();
    assert.deepEqual([withUser?.status, without?.status, without?.text, without?.headers.get("location")], [409, 201, '{"forgotten":true}', null]);
  });

  await test("a bus that would keep them for ever gets no user and no headers", async () => {
    service[CLIENT].annexVersion = 1;
    const send = () => post("/unpaid", "former bus", "<a/>", { authorization: "Bearer ann", "content-type": "text/xml" });
    for (const { status, text } of [await send(), await send()]) assert.deepEqual([status, text], [402, '{"owed":7}']);
    assert.deepEqual(Object.keys((await world.lastAnswers(1))[0] ?? {}).sort(), ["body", "hash", "request", "status"]);
  });
});

await test("the fields of a form do not depend on where its chunks end", async () => {
  const response = new Response(formOf("\r\n--apple"));
  const [boundary = "", bytes] = [response.headers.get("content-type")?.split("=")[1], Buffer.from(await response.arrayBuffer())];
  const fieldsBy = (step: number, length = bytes.length) => {
    const form = new MultipartForm(boundary);
    for (let at = 0; at < length; at += step) form.add(bytes.subarray(at, Math.min(at + step, length)));
    return form.fields();
  };
  assert.match(JSON.stringify(fieldsBy(bytes.length)), /^{"note":"a","list":{"filename":"list.csv","sha256":"\w{64}"}}$/);
  for (let step = 1; step < bytes.length; step++) assert.deepEqual(fieldsBy(step), fieldsBy(bytes.length));
  assert.equal(fieldsBy(7, bytes.length - 10), undefined);
});
