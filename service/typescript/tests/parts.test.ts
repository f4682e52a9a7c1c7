/** The parts of the client that need no bus. `service/scenarios.py` judges the rest. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { CLIENT } from "../src/bus.js";
import { type Requested, requested } from "../src/calls.js";
import { copyOf } from "../src/copies.js";
import { stringify } from "../src/exact.js";
import { canonical } from "../src/fold-report.js";
import { digest } from "../src/ids.js";
import { type Call, type Change, Decimal, type Due, Fixture, type Numbers, type Outcome, Service, type Step, happened } from "../src/index.js";
import { marked } from "../src/large-numbers.js";
import { ReadWindow } from "../src/read-window.js";
import { RecentlyUsed } from "../src/recently-used.js";
import { READS, type Ticket, Turns, WRITES } from "../src/turns.js";
import { Latch } from "../src/waiting.js";

function stored(data: unknown, numbers?: Numbers): unknown {
  return new Fixture(new Service("shop", () => 0, { numbers })).given({ type: "Placed", key: "order", data })[0]?.data;
}

/** Numbers below a limit, the same in each run. */
function draws(seed: number) {
  return (limit: number) => (seed = (seed * 48271) % 2147483647) % limit;
}

await test("a number has one type however it is written", () => {
  const draw = draws(1);
  for (let round = 0; round < 1000; round++) {
    const [digits, zeros] = [BigInt(draw(2001) - 1000) ** BigInt(1 + draw(9)), draw(30)];
    const whole = digits * 10n ** BigInt(zeros);
    const written = [`${whole}`, `${whole}.00`, `${digits}e${zeros}`, `${digits}.0E+${zeros}`, `${whole}.10`].map((it) => new Decimal(it));
    assert.deepEqual(stored(written, "bigint"), [whole, whole, whole, whole, written[4]]);
    assert.deepEqual(stored(written, "decimal"), written);
  }
});

await test("dates, maps and sets are written with their contents", () => {
  assert.deepEqual(stored([new Date(0), new Map([["a", new Set([1n])]])]), ["1970-01-01T00:00:00.000Z", { a: [1] }]);
});

await test("the status of a call stays a number", async () => {
  const service = new Service<number, { Sent: Outcome }>("shop", () => 0, { numbers: "bigint" }).outside("mail", "http://mail.example");
  const fixture = new Fixture(service);
  await fixture.answer((await fixture.decide((step) => step.call("mail", "k", { path: "/", answer: "Sent", about: 5 })))[0], 201);
  assert.deepEqual(fixture.events[1]?.data, { status: 201, body: "", about: 5n });
});

await test("digests are those of the core", () => {
  assert.equal(BigInt(`0x${digest(["request", 17, "acc-3"], [1n])}`), 5_908_793_301_261_008_451n);
});

await test("a ticket has its turn exactly if no earlier one is in its way", () => {
  const [draw, turns, tickets] = [draws(1), new Turns(), [] as Ticket[]];
  for (let round = 0; round < 5000; round++) {
    if (draw(13) < tickets.length) tickets.splice(draw(tickets.length), 1).forEach((it) => turns.leave(it));
    else tickets.push(turns.join(new Map([1, 2].map(() => [`key-${draw(5)}`, 1 + draw(3)]))));
    tickets.forEach((ticket, place) => {
      const isInItsWay = ({ uses }: Ticket) => [...uses].some(([key, use]) => ticket.uses.has(key) && (use | (ticket.uses.get(key) ?? 0)) === (READS | WRITES));
      assert.equal(ticket.granted.isOpen, !tickets.slice(0, place).some(isInItsWay));
    });
  }
});

await test("equal states are reported alike", () => {
  class State {
    readonly itself = this;
    constructor(readonly tags: Set<unknown>, readonly _cache: number) {}
  }
  assert.equal(canonical(new State(new Set([1, 2]), 0)), canonical(new State(new Set([2, 1]), 1)));
  assert.notEqual(canonical(new State(new Set([new Date(1)]), 0)), canonical(new State(new Set([new Date(2)]), 0)));
});

await test("a call that cannot be made fails its step", async () => {
  const fixture = new Fixture(new Service("shop", () => 0).outside("mail", "http://mail.example"));
  const calls: [Partial<Call>, RegExp][] = [
    [{ method: "PO ST" }, /not a method/],
    [{ path: "http://elsewhere/" }, /not a path/],
    [{ path: "/a/%2E%2e/b" }, /not a path/],
    [{ segments: [".."] }, /not a path/],
    [{ headers: { "X-Name": "a\r\nX-Other: b" } }, /control character/],
    [{ headers: { Host: "elsewhere" } }, /leave it out/],
    [{ idempotencyKey: "a\n" }, /control character/],
    [{ timeoutMs: NaN }, /out of range/],
    [{ expiryMs: 0 }, /expiry is out of range/],
    [{ answer: "$Sent" }, /type of its answer/],
    [{ json: 1, body: "" }, /one body/],
    [{ about: "x".repeat(128 << 10) }, /keep less/],
  ];
  for (const [call, words] of calls) await assert.rejects(fixture.decide((step) => step.call("mail", "k", { path: "/", answer: "Sent", ...call })), words);
});

await test("a handler for a plain step takes one of a test's own, and that of a service", async () => {
  const [handler, emitted] = [(_: unknown, step: Step<number>) => step.emit("Taken", "shelf", null), [] as string[]];
  handler(null, { state: () => Promise.resolve(0), emit: (type) => emitted.push(type), signal: new AbortController().signal });
  const events = await new Fixture(new Service("shop", () => 0).on("Placed", handler)).handle({ type: "Placed", key: "order" });
  assert.deepEqual([emitted, events.map(({ type }) => type)], [["Taken"], ["Taken"]]);
});

await test("a fixture fires timers at their times, unless they are replaced or cancelled", async () => {
  const MONTH_MS = 30 * 86_400_000;
  const service = new Service("shop", () => 0, { numbers: "decimal" });
  const fixture = new Fixture(service.on("Due", ({ key }, step) => step.schedule("Due", key, "next", { afterMs: MONTH_MS })));
  await fixture.decide((step) => step.schedule("Due", "ann", "replaced", { afterMs: 1 }));
  const [asked] = await fixture.decide((step) => {
    step.schedule("Due", "ann", "first", { afterMs: MONTH_MS });
    step.schedule("Reminded", "ann", "early", { at: new Date(5) });
    step.schedule("Reminded", "ann", "cancelled", { afterMs: 1, name: "other" });
    step.cancel("ann", "other");
  });
  assert.deepEqual(await fixture.advance(4), []);
  const fired = (await fixture.advance(2 * MONTH_MS - 4)).filter(({ attributes }) => attributes?.timer);
  assert.deepEqual(fired.map(({ data, time }) => [data, time / 1000]), [["early", 5], ["first", MONTH_MS], ["next", 2 * MONTH_MS]]);
  assert.ok(fired.every(({ correlation, source }) => correlation === asked?.correlation && source === "shop"));
});

await test("a timer without a proper time fails its step, and one in a circle its test", async () => {
  const fixture = new Fixture(new Service("shop", () => 0).on("Due", ({ key }, step) => step.schedule("Due", key, null, { afterMs: 0 })));
  for (const due of [undefined, { after: 1 }, { afterMs: 1, at: new Date() }, { afterMs: NaN }, { at: Date.now() }, { at: new Date(NaN) }]) {
    await assert.rejects(fixture.decide((step) => step.schedule("Due", "ann", null, due as Due)), /; give /);
  }
  await fixture.handle({ type: "Due", key: "ann" });
  await assert.rejects(fixture.advance(1), /again and again/);
});

await test("a lone number stays exact on either side of the safe ones", () => {
  for (const it of [2 ** 53 - 1, 2n ** 53n + 1n, -(2n ** 53n) - 1n, 10n ** 16n + 1n, new Decimal("1e-400"), new Decimal("-0.10000000000000000001")]) {
    for (const data of [it, [it], [0, it]]) assert.deepEqual(stored(data), data);
  }
});

await test("a fixture keeps the rules of ids and expectations", () => {
  const [fixture, event] = [new Fixture(new Service("shop", () => 0)), { id: "a", type: "Placed", key: "k", data: 1, expectation: 0 }];
  assert.deepEqual(fixture.given(event, event), [...fixture.events, ...fixture.events]);
  assert.throws(() => fixture.given({ ...event, id: "other" }), { name: "Inconsistent" });
  for (const wrong of [{ ...event, data: 2 }, { type: "$Parked", key: "k" }, { type: "Placed", key: "k", attributes: { Trace: "" } }]) {
    assert.throws(() => fixture.given(wrong), { name: "Refused" });
  }
});

await test("a fixture returns results and feeds read models", async () => {
  const service = new Service("shop", () => 0).form("Placed", ({ data }) => Number(data) * 100);
  const [fixture, taken] = [new Fixture(service), [] as Change[]];
  const table = service.readModel("table", { types: ["Placed"], checkpoint: () => taken.at(-1)?.checkpoint, take: (it) => taken.push(it) });
  for (const type of ["Placed", "Other", "Placed"]) {
    assert.deepEqual(await fixture.resultOf((step) => [step.emit(type, "k", 2), new Set([1])]), [null, [1]]);
    await fixture.feed(table);
  }
  assert.deepEqual(taken.map((it) => it.kind === "appended" && [it.event.position, it.event.data]), [[1, 200], [3, 200]]);
});

await test("the key that was used longest ago makes room", () => {
  const [draw, keys] = [draws(2), new RecentlyUsed<number>()];
  let model: string[] = [];
  for (let round = 0; round < 2000; round++) {
    const key = String(draw(9));
    model = model.filter((other) => other !== key);
    if (draw(4) === 0) keys.delete(key);
    else keys.use(key, model.push(key));
    assert.equal(keys.findOldest((it) => it !== "0"), model.find((it) => it !== "0"));
    assert.equal(keys.size, model.length);
  }
});

function cache() {
  const service = new Service<string[], Record<"Added" | "Counted", string>>("shop", () => []);
  service.fold("Added", (texts, { data }) => [...texts, data]).fold("Counted", (_, { data }) => [String(data.length)]);
  const [{ states }, data, keys] = [service[CLIENT], "x".repeat(1 << 20), Array.from({ length: 200 }, (_, n) => `k-${n}`)];
  const deliver = (type: string, key: string, version = 1) =>
    states.offer({ position: version, id: "id", type, key, version, correlation: "id", time: 0, source: "test", data }, version - 1);
  return { service, states, keys, deliver, atHand: () => keys.filter((key) => states.isPast(key, 0, true)) };
}

await test("the oldest states make room for bytes", () => {
  const { keys, deliver, atHand } = cache();
  for (const key of keys) deliver("Added", key);
  assert.deepEqual(atHand(), keys.slice(-63));
});

await test("small states stay however long their history", () => {
  const { keys, deliver, atHand } = cache();
  for (const version of [1, 2, 3]) for (const key of keys) deliver("Counted", key, version);
  assert.deepEqual(atHand(), keys);
});

await test("a state beyond the budget stays while it is in use", () => {
  const { states, deliver } = cache();
  for (let version = 1; version <= 200; version++) deliver("Added", "large", version);
  assert.ok(states.isPast("large", 199, true));
});

await test("large pages are read few at a time", async () => {
  const window = new ReadWindow();
  const mostAtOnce = async (count: number, messageBytes: number) => {
    let [open, most] = [0, 0];
    const read = async () => {
      most = Math.max(most, ++open);
      await new Promise((resolve) => setImmediate(resolve));
      open--;
      return { messageBytes };
    };
    await Promise.all(Array.from({ length: count }, () => window.run(read)));
    return most;
  };
  assert.deepEqual([await mostAtOnce(1000, 100), await mostAtOnce(1, 2 << 20), await mostAtOnce(1000, 2 << 20)], [128, 1, 16]);
});

await test("a fixture gives states in the order of their keys", async () => {
  const fixture = new Fixture(cache().service);
  fixture.given({ type: "Added", key: "a", data: "x" });
  assert.deepEqual(fixture.states(["b", "a"]), [[], ["x"]]);
  assert.deepEqual(await fixture.resultOf((step) => step.states(["a", "b"])), [["x"], []]);
});

await test("a copy of a state keeps its classes, and shares nothing that can change", () => {
  class Cart {
    readonly itself = this;
    readonly lines = new Map([["a", { tags: new Set([1n]), prices: [new Decimal("1.50")], at: new Date(1), bytes: Buffer.from("a") }]]);
  }
  const [cart, expected] = [new Cart(), new Cart()];
  const copy = copyOf(cart);
  for (const { tags, prices, at, bytes } of cart.lines.values()) assert.ok([tags.clear(), prices.pop(), at.setTime(2), bytes.fill(0)]);
  assert.deepEqual(copy, expected);
  assert.equal(copy.itself, copy);
});

await test("a state that hides contents is not copied", () => {
  class Counter {
    #count = 0;
    next = () => ++this.#count;
  }
  class Secret {
    #value = 0;
    get value(): number {
      return this.#value;
    }
  }
  for (const hiding of [new Counter(), new (class extends Secret {})(), new WeakMap(), new Proxy({}, {}), () => 0]) assert.throws(() => copyOf({ hiding }));
});

await test("a number that a step emits comes back as a number, and a stored one as before", async () => {
  const numbers = [1e16, -(2 ** 53), 12345678901234568, 2 ** 53 - 1, 1e21, 0.1, 10n ** 16n];
  const service = new Service<number, Record<"Made" | "Due" | "Sent", unknown>>("shop", () => 0).outside("mail", "http://mail.example");
  const fixture = new Fixture(service);
  const [made, call] = await fixture.decide((step) => {
    step.emit("Made", "k", numbers);
    step.call("mail", "k", { path: "/", json: [1e16], answer: "Sent", about: numbers });
    step.schedule("Due", "k", numbers, { afterMs: 0 });
  });
  await fixture.answer(call, 200);
  const about = (fixture.events.at(-1)?.data as Outcome | undefined)?.about;
  assert.deepEqual([made?.data, about, (await fixture.advance(0))[0]?.data, await fixture.resultOf(() => numbers)], Array(4).fill(numbers));
  assert.equal((call?.data as Requested | undefined)?.call.request.body, "[10000000000000000]");
  assert.equal(stored(new Decimal("10000000000000000")), 10n ** 16n);
});

await test("a large number keeps the digits that other languages read as an integer", async () => {
  const [data, service] = [{ nanos: [1.8e18] }, new Service<number, Record<"orders.v1.Made", unknown>>("shop", () => 0)];
  service.on("orders.v1.Made", (_, step) => step.emit("orders.v1.Made", "other", data));
  const [made] = await new Fixture(service).handle({ type: "orders.v1.Made", key: "k", data: null });
  assert.deepEqual([made?.data, stringify(marked(data).data)], [data, '{"nanos":[1800000000000000000]}']);
});

await test("a step waits for its reads, and not for its background work", async () => {
  const warnings: string[] = [];
  const fixture = new Fixture(new Service("shop", () => 0, { warn: (text) => warnings.push(text) }).fold("Taken", (count) => count + 1));
  const committed = new Latch();
  let late: Promise<void> | undefined;
  const events = await fixture.decide((step) => {
    const take = async (key: string) => {
      await Promise.all([step.state(key), step.state("stock")]);
      await step.state("prices");
      step.emit("Taken", key, null);
    };
    ["a", "b"].forEach((key) => void take(key));
    step.background(() => void (late = committed.opened.then(() => take("late"))));
  });
  committed.open();
  await assert.rejects(late ?? Promise.resolve(), /Taken of late is not published/);
  assert.deepEqual([events.map(({ key }) => key), fixture.events.length], [["a", "b"], 2]);
  assert.match(warnings.join(), /^Taken of late is not published/);
});

await test("a function that would not run is refused", () => {
  const service = new Service("shop", () => 0).on("Taken", () => {});
  assert.throws(() => service.on("Taken", () => {}), /has a handler for Taken already/);
  assert.throws(() => service.on("Added", function* () {}), /is a generator/);
  assert.throws(() => service.fold("Added", (async () => await Promise.resolve(1)) as never), /would not be awaited/);
});

await test("a timer replaces none of its own step", async () => {
  const fixture = new Fixture(new Service("shop", () => 0));
  const remind = (cancels: boolean) =>
    fixture.decide((step) => {
      const data = { n: 1 };
      step.schedule("Due", "a", data, { afterMs: 1 });
      step.schedule("Due", "a", null, { afterMs: 2, name: "other" });
      if (cancels) step.cancel("a", "Due");
      data.n = 2;
      step.schedule("Due", "a", data, { afterMs: 1 });
    });
  await remind(true);
  await assert.rejects(remind(false), /has set the timer Due of a already/);
});

await test("dates, decimals and lists of plain values do not nest", () => {
  const on = new Date(0);
  const form = { on, sum: new Decimal("1.50"), tag: ["a", 1], no: undefined, place: { row: 2n } } as unknown as Call["form"];
  const { path, body } = requested("mail", { path: "/", form, query: { at: { gte: 1 } }, answer: "Sent" }).call.request;
  assert.equal(path, "/?at%5Bgte%5D=1");
  assert.deepEqual([...new URLSearchParams(body)], [["on", String(on)], ["sum", "1.50"], ["tag", "a"], ["tag", "1"], ["place[row]", "2"]]);
});

await test("names of headers that cannot be used are refused", () => {
  const naming = (names: object) => () => new Service("shop", () => 0).outside("mail", "http://mail", names);
  assert.throws(naming({ keyHeader: "Host" }), /cannot carry/);
  assert.throws(naming({ responseHeaders: ["a b"] }), /no name/);
  assert.throws(naming({ responseHeaders: Array<string>(9).fill("a") }), /fewer/);
});

await test("an event happened at its own time, between 1970 and its acceptance", () => {
  const [accepted, march] = [1_800_000_000_000_000, 1_614_556_800_000_000];
  const of = (time: string) => happened({ time: accepted, attributes: { time } });
  assert.deepEqual(["2021-03-01", "2021-03-01T01:00:00.1234567+01:00", String(march), "1961-08-04T19:24:00Z"].map(of), [march, march + 123_456, march, 0]);
  for (const text of ["2099-01-01", "0001-01-01T00:00:00Z", "2021-03-01T12:00", "soon"]) assert.equal(of(text), accepted, text);
  for (const text of ["1614556800", "1614556800000", "1961-08-04", "2021-02-30", "2021-03-01T24:00:00Z"]) assert.equal(of(text), accepted, text);
  assert.equal(happened({ time: accepted }), accepted);
});
