/** The parts of the client that need no bus. `service/scenarios.py` judges the rest. */

import assert from "node:assert/strict";
import { test } from "node:test";

import { canonical } from "../src/fold-report.js";
import { digest } from "../src/ids.js";
import { type Call, Decimal, Fixture, type Numbers, type Outcome, Service, type Step } from "../src/index.js";
import { READS, type Ticket, Turns, WRITES } from "../src/turns.js";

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
