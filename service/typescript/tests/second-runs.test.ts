/** What a campaign finds by running steps again, on a real bus. */

import assert from "node:assert/strict";
import { getRandomValues, randomBytes, randomInt, randomUUID } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { readFile } from "node:fs/promises";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

import type { Difference } from "../src/differences.js";
import type { SchedulingStep } from "../src/index.js";
import { Latch } from "../src/waiting.js";
import { startBus } from "./local-bus.js";

type Decision = (step: SchedulingStep<number[]>, id: number) => unknown;

const { address, folder, stop } = await startBus();
// The client reads this when it is loaded.
const REPORTS = (process.env.DACAPO_STEPS = `${folder}/steps`);
const { Declined, Service } = await import("../src/index.js");

const handled = new Map<string, Latch>();
const runsOfHandler: string[] = [];
const service = new Service<number[]>("shop", () => [], { address }).fold("Stocked", (counts) => [...counts, 1]);
service.on("Placed", ({ key, data }, step) => {
  step.emit("Priced", key, ((data as { pence: number }).pence += 400));
  handled.get(key)?.open();
  return runsOfHandler.push(key);
});
await service.start();
let ids = 0;

function differences(): Difference[] {
  const reports = readFileSync(REPORTS, "utf8").split("\n").filter(Boolean);
  writeFileSync(REPORTS, "");
  return reports.flatMap((line) => (JSON.parse(line) as { dacapo_step: { difference?: Difference } }).dacapo_step.difference ?? []);
}

/** Returns how often the function has run. */
async function runsOf(decision: Decision): Promise<number> {
  let runs = 0;
  const id = ++ids;
  await service.decide((step) => (runs++, decision(step, id))).catch((error: unknown) => assert.ok(error instanceof Declined));
  return runs;
}

/** Decides until so many decisions have been chosen for a second run. */
async function findings(decision: Decision, count = 1): Promise<Difference[]> {
  for (let chosen = 0, tries = 0; chosen < count; assert.ok(++tries < 1000, "no step runs twice")) if ((await runsOf(decision)) > 1) chosen++;
  return differences();
}

/** As a library does, it draws the bytes of many ids at once. */
const pooledIds = Array.from({ length: 1000 }, () => randomBytes(9).toString("base64url"));

await test("a module's counter is found, with the line of its emit", async () => {
  let count = 0;
  const [found] = await findings((step) => step.emit("Numbered", "order", { n: ++count }));
  assert.match(`${found?.first}; ${found?.second}`, /^emitted Numbered of order with \{"n":\d+\}; emitted Numbered of order with \{"n":\d+\}$/);
  const { path = "", line = 0 } = found?.stack?.[0] ?? {};
  assert.match(readFileSync(path, "utf8").split("\n")[line - 1] ?? "", /n: \+\+count/);
});

await test("what an earlier run has left behind is found, also beside clocks and ids", async () => {
  const [list, seen] = [[] as unknown[], new Set<number>()];
  let count = 0;
  const decisions: Decision[] = [
    async (step) => step.emit("Made", randomUUID(), [await step.state("a"), Date.now(), pooledIds.pop(), `${pooledIds.pop()}/${++count}`]),
    (step) => step.emit("Made", "order", { text: "x".repeat(300), courier: ++count % 3 }),
    (step, id) => {
      if (!seen.has(id)) step.emit("Made", "order", pooledIds.pop());
      seen.add(id);
    },
    (_, id) => (seen.has(id) ? assert.fail(new Declined("twice")) : seen.add(id).size),
    () => (list.push(pooledIds.pop()), { status: 201, body: list, listeners: [() => {}] }),
  ];
  for (const decision of decisions) {
    const [found, ...others] = await findings(decision);
    assert.ok(found && others.length === 0, String(decision));
    assert.ok(found.first !== found.second && found.first.length <= 200 && found.stack?.length, JSON.stringify(found));
  }
});

await test("clocks, random numbers, warm caches and the order of reads are no finding", async () => {
  const cache = new Map<number, number>();
  const clocks = () => [Date.now(), new Date(), Date(), performance.now(), process.hrtime(), process.hrtime.bigint()];
  const randoms = () => [Math.random(), randomUUID(), crypto.randomUUID(), randomInt(9), randomBytes(32), getRandomValues(new Uint32Array(2))];
  const decisions: Decision[] = [
    async (step) => [clocks(), await step.state("a"), clocks(), randoms(), () => {}],
    (step) => Math.random() < 0.5 && step.emit("Sampled", "order", null),
    (step, id) => {
      if (!cache.has(id)) cache.set(id, Math.random());
      step.emit("Made", "order", [cache.get(id), Math.random()]);
    },
    async (step) => [(await step.state("a") as number[]).push(1), await service.state("a"), await step.states(["a", "b"]), await step.stateWithoutCopy("a")],
    (step) => ["a", "b", "c"].forEach((key, n) => void (n ? step.state(key) : step.states([key])).then(() => step.emit("Read", "order", key))),
  ];
  for (const decision of decisions) {
    for (let round = 0; round < 10; round++) assert.ok((await runsOf(decision)) <= 2, String(decision));
    assert.deepEqual(await findings(decision, 3), [], String(decision));
  }
  assert.deepEqual(await findings((step) => step.emit("Made", "order", pooledIds.pop()), 3), []);
});

await test("a step that awaits its own work runs once", async () => {
  const [ticks, loaded] = [new Set<() => void>(), sleep(0)];
  const ticker = setInterval(() => ticks.forEach((tick) => (ticks.delete(tick), tick())), 1);
  const decisions: Decision[] = [
    () => sleep(0),
    (step) => Promise.all([step.state("a"), readFile(REPORTS)]),
    () => new Promise<void>((resolve) => ticks.add(resolve)),
    () => service.read("a"),
    () => loaded,
    (step) => step.background(() => {}),
  ];
  try {
    for (const decision of decisions) for (let round = 0; round < 20; round++) assert.equal(await runsOf(decision), 1, String(decision));
  } finally {
    clearInterval(ticker);
  }
});

await test("the last run is the one that is committed", async () => {
  for (let runs = 0; runs < 2; ) {
    let key = "";
    runs = await runsOf((step) => step.emit("Made", (key = pooledIds.pop() ?? ""), null));
    assert.equal((await service.read(key)).events.length, 1);
  }
});

await test("each run of a handler gets the event as it is stored, and what the handler returns is ignored", async () => {
  for (let n = 0; new Set(runsOfHandler).size === runsOfHandler.length; n++) {
    const [key, latch] = [`placed-${n}`, new Latch()];
    handled.set(key, latch);
    await service.publish({ type: "Placed", key, data: { pence: 1000 } });
    await latch.opened;
  }
  await service.stop();
  assert.deepEqual(differences(), []);
});

await stop();
