/** What a run of a decision gets from Express, and what becomes of its response. */

import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { Readable } from "node:stream";
import { text } from "node:stream/consumers";
import { pipeline } from "node:stream/promises";
import { test } from "node:test";

import express, { type ErrorRequestHandler, type Request, type Response } from "express";

import { CLIENT } from "../src/bus.js";
import { Lost } from "../src/errors.js";
import { decision } from "../src/express.js";
import { Declined, type SchedulingStep } from "../src/index.js";
import { Latch } from "../src/waiting.js";
import { type Post, type Reply, World } from "./express-world.js";

type Route = (response: Response, request: Request) => unknown;

function shown({ status, headers, text }: Reply): unknown {
  return { status, text, headers: [...headers].filter(([name]) => !["date", "dacapo-position", "idempotent-replayed"].includes(name)) };
}

await World.during(async (world) => {
  const { service } = world;

  /** Has the step run again, if this is its first run. */
  async function conflictOnce(step: SchedulingStep<number>, key: string): Promise<boolean> {
    const isFirst = (await step.state(key)) === 0;
    if (isFirst) await service.publish({ type: "Used", key });
    step.emit("Noted", key, null);
    return isFirst;
  }

  /** Serves each route as `/plain/NAME`, and as a decision that emits on the key `NAME`. */
  function listenTo(routes: Record<string, Route>, app = express()): Promise<Post> {
    for (const [name, route] of Object.entries(routes)) {
      app.post(`/plain/${name}`, (request, response) => route(response, request));
      app.post(`/${name}`, decision(service, 200, (step, request, { response }) => {
        step.emit("Noted", name, null);
        return route(response, request);
      }));
    }
    return world.listen(app);
  }

  await test("each run gets its own inputs, and only the last one's response is sent", async () => {
    const seen: string[] = [];
    const app = express().use(express.json(), express.raw(), (request, response, next) => {
      Object.assign(request, { cookies: { n: [1] }, file: { buffer: Buffer.of(1) }, files: [{ buffer: Buffer.of(1) }] });
      response.locals.n = 1;
      next();
    });
    const post = await world.listen(app.post("/:key", decision(service, 201, async (step, request, context) => {
      const { body, params, query, headers, cookies, file, files, mark } = request as Request & { file: object; files: object[]; mark?: 1 };
      const inputs = [body, params, query, headers, cookies, file, files, context, context.response.locals] as object[];
      seen.push(JSON.stringify([inputs, mark, request.get("n"), request.readable && (await text(request))]));
      const key = String(params.key);
      for (const input of inputs) Object.assign(input ?? {}, { 0: 9, n: "changed" });
      (file as { buffer: Buffer }).buffer.fill(9);
      Object.assign(request, { body: "replaced", mark: 1 });
      if (await conflictOnce(step, key)) request.res?.status(202).cookie("discarded", "1");
    })));
    for (const type of ["application/json", "application/octet-stream", "text/csv"]) {
      const { status, headers } = await post(`/${randomUUID()}?n=1`, type, '{"n":[1]}', { "content-type": type });
      assert.deepEqual([status, headers.get("set-cookie"), seen.length, seen[0]], [201, null, 2, seen[1]]);
      assert.equal(seen.splice(0)[0]?.endsWith('"{\\"n\\":[1]}"]'), type === "text/csv");
    }
  });

  await test("a decision and its repeat respond as a plain route does", async () => {
    const routes: Record<string, Route> = {
      created: (response) => response.status(201).location("/orders/7").links({ next: "/8" }).json({ n: "<7>", hidden: 1 }),
      unpaid: (response) => response.status(402).json({ error: "no funds" }),
      cookies: (response) => response.cookie("a", "1").clearCookie("b").set("cache-control", "no-store").sendStatus(204),
      text: (response) => response.type("text").send("[accepted] é"),
      bytes: (response) => response.attachment("a.png").send(Buffer.of(0xff, 0)),
      problem: (response) => response.status(404).type("application/problem+json").json({ title: "gone" }),
      format: (response) => response.format({ html: () => response.send("<p>") }),
      ended: (response) => response.status(202).end(),
      rendered: (response) => response.render("page", { n: 7 }),
    };
    const app = express().set("json escape", true).set("json replacer", ["n", "error", "title"]).use((_, response, next) => {
      response.cookie("seen", "1").set("cache-control", "public");
      next();
    });
    app.set("view", class {
      path = "page";
      render = ({ n }: { n: number }, done: (error: null, html: string) => void) => setImmediate(done, null, `<p>${n}`);
    });
    const post = await listenTo({ ...routes, moved: (response) => response.redirect(303, "/orders/7"), returned: () => ({ n: "<7>", hidden: 1 }) }, app);
    for (const name of Object.keys(routes)) {
      const [plain, first, repeat] = [await post(`/plain/${name}`), await post(`/${name}`), await post(`/${name}`)];
      assert.deepEqual([shown(first), shown(repeat)], [shown(plain), shown(plain)]);
      assert.deepEqual([first.isReplayed, repeat.isReplayed, (await world.events(`key=${name}`)).length], [false, true, 1]);
    }
    for (const { status, headers } of [await post("/moved"), await post("/moved")]) assert.deepEqual([status, headers.get("location")], [303, "/orders/7"]);
    assert.equal((await post("/returned")).text, '{"n":"\\u003c7\\u003e"}');
  });

  await test("a response that cannot be kept has no effect", async () => {
    const routes: Record<string, Route> = {
      written: (response) => response.write("a"),
      piped: (response) => Readable.from(["a"]).pipe(response),
      pipeline: (response) => pipeline(Readable.from(["a"]), response).catch(() => null),
      streamed: () => Readable.from(["a"]),
      file: (response) => response.sendFile(import.meta.filename),
      removed: (response) => response.removeHeader("x-powered-by"),
      large: () => "x".repeat(1 << 20),
    };
    const post = await listenTo({ ...routes, busy: (response) => response.status(429).set("retry-after", "7").send("later") });
    for (const name of Object.keys(routes)) {
      const { status, text } = await post(`/${name}`);
      assert.deepEqual([name, status, /a decision|the kept response/.test(text), await world.events(`key=${name}`)], [name, 500, true, []]);
    }
    const { status, headers, isReplayed } = (await post("/busy"), await post("/busy"));
    assert.deepEqual([status, headers.get("retry-after"), isReplayed, await world.events("key=busy")], [429, "7", false, []]);
  });

  await test("a body that no parser reads has a limit", async () => {
    const post = await listenTo({ unread: () => null });
    assert.equal((await post("/unread", "unread", Buffer.alloc((32 << 20) + 1))).status, 413);
  });

  await test("a refusal keeps its headers, and reaches the error handlers of an outer app", async () => {
    const refuse = decision(service, 200, (step, _, { response }) => {
      step.emit("Noted", "refused", null);
      response.clearCookie("session");
      throw Object.assign(new Error("who?"), { status: 401, expose: true, headers: { "WWW-Authenticate": "Basic" } });
    });
    const handle: ErrorRequestHandler = (error: Declined, _request, response, _next) => response.status(error.statusCode).send(`own ${error.message}`);
    const log: ErrorRequestHandler = (error, _request, _response, next) => next(error);
    for (const [handler, wanted] of [[handle, "own who?"], [log, '{"error":"who?"}']] as const) {
      const post = await world.listen(express().use("/v1", express().post("/me", refuse)).use(handler));
      const [first, repeat] = [await post("/v1/me", wanted), await post("/v1/me", wanted)];
      assert.deepEqual([first.status, first.text, first.headers.get("www-authenticate"), first.headers.getSetCookie().length], [401, wanted, "Basic", 1]);
      assert.deepEqual([shown(repeat), first.isReplayed, repeat.isReplayed, await world.events("key=refused")], [shown(first), false, true, []]);
    }
  });

  await test("work on the response runs once, after the commit, also if its receipts are lost", async (context) => {
    const [mails, sent] = [[] as string[], new Latch()];
    const post = await world.listen(express().post("/mail/:key", decision(service, 201, async (step, { params: { key = "" } }, { response }) => {
      const isDiscarded = await conflictOnce(step, key);
      response.on("finish", () => mails.push(`${key} ${isDiscarded}`)).on("close", () => key === "lost" && sent.open());
      if (key === "declined") throw new Declined("no");
    })));
    for (const path of ["/mail/usual", "/mail/usual", "/mail/declined"]) await post(path);
    const { link } = service[CLIENT];
    const ask = link.ask.bind(link);
    let isLost = false;
    context.mock.method(link, "ask", async (frame: Parameters<typeof ask>[0]) => {
      const answer = await ask(frame);
      if (isLost || !JSON.stringify(answer).includes("accepted") || !JSON.stringify(frame).includes("RequestAnswered")) return answer;
      isLost = true;
      throw new Lost();
    });
    assert.deepEqual([(await post("/mail/lost")).isReplayed, isLost], [false, true]);
    await sent.opened;
    assert.deepEqual(mails, ["usual false", "lost false"]);
  });

  await test("the events are in the trace of the active span", async () => {
    const [api, traceId, spanId] = [Symbol.for("opentelemetry.js.api.1"), "7".repeat(32), "3".repeat(16)];
    const context = new Map([[Symbol.for("OpenTelemetry Context Key SPAN"), { spanContext: () => ({ traceId, spanId, traceFlags: 1 }) }]]);
    Reflect.set(globalThis, api, { context: { active: () => ({ getValue: (key: symbol) => context.get(key) }) } });
    await (await listenTo({ traced: () => null }))("/traced").finally(() => Reflect.deleteProperty(globalThis, api));
    assert.equal((await world.events("key=traced"))[0]?.attributes?.traceparent, `00-${traceId}-${spanId}-01`);
  });
});
