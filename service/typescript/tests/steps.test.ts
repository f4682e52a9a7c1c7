/** Steps commit whole, and no run changes what another one sees. Nothing here needs a bus. */

/// <reference lib="es2024.promise" />

import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readFile, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import type { AddressInfo } from "node:net";
import { tmpdir } from "node:os";
import { after, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { pathToFileURL } from "node:url";

import { requested } from "../src/calls.js";
import { copyOf } from "../src/copies.js";
import { stringify } from "../src/exact.js";
import { Decimal, Declined, Fixture, type SchedulingStep, Service } from "../src/index.js";
import { Latch } from "../src/waiting.js";

type Decision = (step: SchedulingStep<number>) => unknown;

const HOUR_MS = 3_600_000;
const folder = mkdtempSync(`${tmpdir()}/steps-`);
after(() => rmSync(folder, { recursive: true }));

function shop() {
  const warnings: string[] = [];
  const fixture = new Fixture(new Service("shop", () => 0, { warn: (text) => warnings.push(text) }).fold("Reserved", (count) => count + 1));
  const keysOf = async (decision: Decision) => (await fixture.decide(decision)).map(({ key }) => key);
  return { fixture, warnings, keysOf };
}

async function load<Module>(path: string, source: string): Promise<Module> {
  mkdirSync(`${folder}/node_modules`, { recursive: true });
  writeFileSync(`${folder}/${path}`, source);
  return (await import(pathToFileURL(`${folder}/${path}`).href)) as Module;
}

async function reserve(step: SchedulingStep<number>, ready: unknown = sleep(5)): Promise<void> {
  await ready;
  step.emit("Reserved", "tea", null);
}

await test("an initial state that all keys share is never changed", () => {
  const [EMPTY, warnings] = [{ items: [] as unknown[] }, [] as string[]];
  const service = new Service("shop", () => EMPTY, { warn: (text) => warnings.push(text) });
  const fixture = new Fixture(service.fold("Added", (cart, { data }) => (cart.items.push(data), cart)));
  fixture.given({ type: "Added", key: "ann", data: "tea" });
  assert.deepEqual([...fixture.states(["ann", "bob", "ann"]), EMPTY], [{ items: ["tea"] }, { items: [] }, { items: ["tea"] }, { items: [] }]);
  assert.deepEqual(warnings.map((text) => text.includes("each key gets a copy")), [true]);
});

await test("an initial state is copied around a part that cannot be copied", () => {
  const EMPTY = { items: [] as unknown[], price: () => 7, seen: new WeakSet() };
  const fixture = new Fixture(new Service("shop", () => EMPTY).fold("Added", (cart, { data }) => (cart.items.push(data), cart)));
  fixture.given({ type: "Added", key: "ann", data: "tea" });
  assert.deepEqual(fixture.states(["ann", "bob"]).map(({ items }) => items), [["tea"], []]);
});

await test("a fold finds the constants of an initial state, and must not change them", () => {
  const [OPEN, PAID] = [{ name: "open" }, { name: "paid" }];
  const service = new Service("shop", () => ({ status: OPEN })).fold("Paid", (order) => (order.status === OPEN ? { status: PAID } : order));
  const fixture = new Fixture(service.fold("Renamed", (order) => ((order.status.name = "new"), order)));
  fixture.given({ type: "Paid", key: "ann" }, { type: "Renamed", key: "bob" });
  assert.equal(fixture.state("ann").status, PAID);
  assert.throws(() => fixture.states(["bob", "eve"]), /was changed.*make it anew for each key/);
});

await test("a step in a fixture gets copies, in which frozen constants and the members of an enumeration are the same objects", async () => {
  class Status {
    static readonly OPEN = new Status("open");
    static readonly PAID = new Status("paid");
    constructor(readonly name: string) {}
  }
  const constants = [Status.OPEN, Object.freeze({ name: "open" }), { name: "open" }];
  const fixture = new Fixture(new Service<object[]>("shop", () => []).fold("Opened", () => constants));
  fixture.given({ type: "Opened", key: "ann" });
  await fixture.decide(async (step) => {
    const states = [await step.state("ann"), ...(await step.states(["ann"]))];
    for (const state of states) assert.deepEqual(state.map((part, n) => part === constants[n]), [true, true, false]);
  });
});

await test("an error handler may assign the status of a refusal", () => {
  assert.equal(Object.assign(new Declined("sold out"), { statusCode: 410, expose: false }).statusCode, 410);
});

await test("a handler changes neither its event nor the defaults of a form", async () => {
  const DEFAULTS = { tags: [] as string[] };
  const service = new Service<number, { Placed: typeof DEFAULTS }>("shop", () => 0).form("Placed", () => ({ ...DEFAULTS }));
  const fixture = new Fixture(service.on("Placed", ({ data, attributes }) => Object.assign(attributes ?? {}, { shop: data.tags.push("seen") })));
  await fixture.handle({ type: "Placed", key: "order", attributes: { shop: "north" } });
  assert.deepEqual([fixture.events[0]?.attributes, DEFAULTS], [{ shop: "north" }, { tags: [] }]);
});

await test("only what can change is copied", () => {
  const frozen = Object.freeze({ lines: Object.freeze([Object.freeze({ price: new Decimal("0.10"), count: 2n ** 70n })]) });
  assert.equal(copyOf(frozen), frozen);
  assert.equal(copyOf({ frozen }).frozen, frozen);
  for (const part of [[], ...[new Map(), new Set(), new Date(0)].map((it) => Object.freeze(it))]) {
    const copy = copyOf(Object.freeze({ part }));
    assert.ok(copy.part !== part && Object.isFrozen(copy));
  }
});

await test("a copy keeps unusual members", () => {
  const plain = Object.defineProperty(JSON.parse('{"__proto__":{"a":1}}') as object, "hidden", { value: [1] });
  const state = { plain, list: Object.assign([1], { note: [2] }), tagged: { [Symbol.for("tag")]: [3] } };
  assert.deepEqual(copyOf(state), state);
  assert.deepEqual(Object.getOwnPropertyDescriptors(copyOf(plain)), Object.getOwnPropertyDescriptors(plain));
  assert.throws(() => copyOf(Object.defineProperty({}, "total", { get: () => 0, enumerable: true })));
});

await test("a step waits for work that nobody awaits", async () => {
  const QUEUE = `
    export async function run(work) { await work(); }
    export function enqueue(work) { return new Promise((resolve) => queueMicrotask(() => resolve(work()))); }
    async function runLater(work) { for (let n = 0; n < 99; n++) await null; await work(); }
    export function map(work) { return runLater(work); }`;
  const { run, enqueue, map } = await load<Record<"run" | "enqueue" | "map", (work: () => unknown) => Promise<void>>>("node_modules/queue.mjs", QUEUE);
  const emit = (step: SchedulingStep<number>) => () => step.emit("Reserved", "tea", null);
  // oxlint-disable-next-line no-thenable -- The queries of many libraries are such objects.
  const query = { then: (resolve: () => void) => void sleep(5).then(resolve) };
  const decisions: Decision[] = [
    (step) => void reserve(step),
    (step) => void reserve(step, query),
    (step) => void sleep(5).then(emit(step)),
    (step) => void reserve(step).catch(() => {}),
    (step) => void Promise.all([reserve(step), sleep(1)]),
    (step) => void run(() => reserve(step)),
    (step) => void enqueue(async () => reserve(step)),
    (step) => void enqueue(() => reserve(step)),
    (step) => void map(() => reserve(step)),
    (step) => readFile(`${folder}/node_modules/queue.mjs`, () => readFile(folder, emit(step))),
    (step) => void step.state("rum").then(() => sleep(5)).then(emit(step)),
    async (step) => void reserve(step),
    (step) => void setTimeout(emit(step), 5),
    (step) => void setTimeout(() => void reserve(step, sleep(5).then(() => step.state("rum"))), 5),
    (step) => void setImmediate(emit(step)),
    (step) => process.nextTick(emit(step)),
    (step) => void new Promise((resolve) => setTimeout(() => resolve(emit(step)()), 5)),
  ];
  for (const decision of decisions) assert.deepEqual(await shop().keysOf(decision), ["tea"], String(decision));
});

await test("a callback that throws fails its step", async () => {
  const fail = () => assert.fail("no price");
  const begins = [() => (async () => fail())(), () => sleep(5).then(fail), () => setTimeout(fail, 5)];
  for (const begin of begins) {
    for (const goesOn of begin === begins[0] ? [false, true] : [false]) {
      const { fixture } = shop();
      const decision: Decision = (step) => {
        void begin();
        step.emit("Confirmed", "order", null);
        return goesOn && sleep(5);
      };
      await assert.rejects(fixture.decide(decision), /no price/);
      assert.deepEqual(fixture.events, []);
    }
  }
});

await test("work that stays pending fails its step, and nothing is committed", async () => {
  const [{ fixture }, priced] = [shop(), new Latch()];
  let timer: NodeJS.Timeout | undefined;
  const begins: Decision[] = [(step) => void reserve(step, priced.opened), (step) => (timer = setTimeout(() => void reserve(step), HOUR_MS))];
  const failures = begins.map((begin) => fixture.decide((step) => [begin(step), step.emit("Confirmed", "order", null)]));
  await Promise.all(failures.map((failure) => assert.rejects(failure, /steps\.test\.[jt]s:\d+ may still emit.*step\.background/)));
  clearTimeout(timer);
  priced.open();
  await sleep(0);
  assert.deepEqual(fixture.events, []);
});

await test("the loser of a race fails no step, and its late emit is only logged", async () => {
  const races: ((loser: () => Promise<void>, step: SchedulingStep<number>) => Promise<unknown>)[] = [
    (loser) => Promise.race([loser(), sleep(1)]),
    (loser) => Promise.any([loser().then(() => {}), sleep(1)]),
    (loser) => Promise.all([loser(), Promise.reject(new Error("first"))]).catch(() => {}),
    (loser) => new Promise((resolve, reject) => [setTimeout(resolve, 1), loser().then(resolve, reject)]),
    (loser, step) => new Promise((resolve) => [setTimeout(resolve, 1), step.state("rum").then(async () => resolve(await loser()))]),
    (loser) => {
      const losing = loser();
      losing.catch(() => {});
      return Promise.race([losing, sleep(1)]);
    },
  ];
  for (const race of races) {
    const [{ keysOf, warnings }, committed] = [shop(), new Latch()];
    assert.deepEqual(await keysOf((step) => race(() => reserve(step, committed.opened), step).then(() => step.emit("TimedOut", "order", null))), ["order"]);
    committed.open();
    await sleep(0);
    assert.deepEqual(warnings.map((text) => text.split(",")[0]), ["Reserved of tea is not published"]);
  }
});

await test("what Node and libraries keep running fails no step", async (context) => {
  const POOL = `
    export let idle;
    async function maintain() { await new Promise(() => {}); }
    export async function query() { maintain(); idle = setTimeout(() => maintain(), ${HOUR_MS}); }`;
  type Pool = { query: () => Promise<void>; idle: NodeJS.Timeout };
  const [pool, bundled] = [await load<Pool>("node_modules/pool.mjs", POOL), await load<Pool>("bundle.mjs", `// node_modules/pool/index.js\n${POOL}`)];
  const server = createServer((_, response) => response.end("x".repeat(1 << 20))).listen(0, "127.0.0.1");
  const timers: NodeJS.Timeout[] = [];
  context.after(() => {
    for (const timer of [...timers, pool.idle, bundled.idle]) clearTimeout(timer);
    server.close().closeAllConnections();
  });
  await once(server, "listening");
  const [url, controller] = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`, new AbortController()];
  const decisions: Decision[] = [
    () => Promise.all([pool.query(), bundled.query()]),
    () => fetch(url, { signal: AbortSignal.timeout(HOUR_MS) }),
    async () => (await fetch(url)).text(),
    () => timers.push(setTimeout(() => controller.abort(), HOUR_MS), setInterval(() => timers.pop(), HOUR_MS).unref()),
    () => clearTimeout(setTimeout(() => timers.pop(), HOUR_MS)),
    () => Promise.race([sleep(1), new Promise((_, giveUp) => timers.push(setTimeout(() => giveUp(new Error("late")), HOUR_MS)))]),
    () => {
      const { promise, reject: giveUp } = Promise.withResolvers();
      timers.push(setTimeout(() => giveUp(new Error("late")), HOUR_MS));
      return Promise.race([sleep(1), promise]);
    },
    (step) => step.background(() => [new Latch().opened.then(() => {}), timers.push(setTimeout(() => timers.pop(), HOUR_MS))]),
  ];
  for (const decision of decisions) await shop().keysOf(decision);
});

await test("an error of background work is logged, and fails no step", async () => {
  const { keysOf, warnings } = shop();
  assert.deepEqual(await keysOf((step) => [step.background(() => assert.fail()), step.emit("Confirmed", "order", null)]), ["order"]);
  assert.deepEqual(warnings, ["background work of shop has failed"]);
});

await test("only a stated deadline that equals the default is marked", () => {
  const times = (deadlineMs?: number) => /"deadline_ms.*"timeout_ms"/.exec(stringify(requested("sms", { path: "/", answer: "Sent", deadlineMs })))?.[0];
  const expected = ['"deadline_ms":600000,"timeout_ms"', '"deadline_ms":599000,"timeout_ms"', '"deadline_ms":600000,"deadline_stated":true,"timeout_ms"'];
  assert.deepEqual([undefined, 599_000, 600_000].map(times), expected);
});
