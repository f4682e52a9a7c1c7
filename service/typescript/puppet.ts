/** The puppet in TypeScript. See service/scenarios/README.md. */

import cluster from "node:cluster";
import { existsSync, readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import { inspect } from "node:util";
import { isMainThread } from "node:worker_threads";

import type { ErrorRequestHandler } from "express";

import { parse, stringify } from "./src/exact.js";
import { decision, handleErrors, readiness, serve } from "./src/express.js";
import { Bus, BusError, Declined, Fixture, Service, Unanswered, effectOf } from "./src/index.js";
import type { Call, Change, Inconsistent, NewEventOf, Outcome, Refused, Request, SchedulingStep, Step } from "./src/index.js";

interface Settings extends Partial<Record<"describe" | "rebuild" | "numbers" | "personal" | "forms" | "says_folds" | "by_hand" | "forks", true>> {
  in_place?: true;
  uncopyable?: true;
  retry_parked?: boolean;
  retired?: string[];
  instance?: string;
  name?: string;
  folds?: "Deposited"[];
  start?: "beginning" | "now";
  versions?: "Made"[];
  port?: number;
  ca?: string;
  timeout?: number;
  handling_max?: number;
  outside?: string;
  credentials?: string;
  hold?: boolean;
  keep_connections?: boolean;
  key_lifetime?: number;
  key_header?: string;
  response_headers?: string[];
  outside_ca?: string;
  rate?: number;
  at_once?: number;
  timer?: number;
  read_model?: number;
}

interface Account {
  balance: number;
  name: string;
}

interface Order {
  account: string;
  amount: number;
  needs?: string;
  unless?: string;
  unless_by_service?: string;
  otherwise?: string;
  greet?: true;
  unguarded?: boolean;
  detached?: boolean;
  spoils?: true;
  races?: number;
  renews?: string;
  counts?: boolean;
  totals?: number;
  follows?: true;
  together?: "step" | "service";
  tells?: "refusal" | "error" | "nothing";
  pause?: number;
  gate?: string;
  how?: string;
  end?: string;
}

interface Events extends Record<"Declined" | "Greeted" | "Stated" | "Echo" | "Echoed" | "Heard" | "Ticked" | "Made" | "Slipped", unknown> {
  Deposited: { amount: number };
  Withdrawn: { amount: number };
  Paid: { amount: number };
  Signed: { name: string };
  Ordered: Order;
  Told: {
    emit: { type: "Made"; key: string; data: unknown; size?: number }[];
    calls: (Call & { to?: string; idempotency_key?: string; deadline?: number; timeout?: number; expiry?: number; retry_on?: number[] })[];
    timers?: { type: "Echo"; data: unknown; name?: string; after: number; at?: number; cancel?: string }[];
  };
  Answered: Outcome;
}

interface Line {
  n: number;
  do: string;
  events: NewEventOf<Events>[];
  guards?: Record<string, number>;
  id: string | null;
  key: string;
  keys: string[];
  count: number;
  gate?: string;
  after?: unknown;
  types?: (keyof Events)[];
  order: unknown;
  live: boolean;
  slip: string;
  in_fixture?: boolean;
  trace?: object;
  request?: Request;
  position?: number;
  timeout?: number;
}

const say = (line: object) => console.log(stringify(line));
const ms = (seconds?: number) => seconds && seconds * 1000;
const settings = parse(process.argv.at(-1) ?? "") as Settings;
const hasRoutes = process.argv.includes("--express");
const options = { ca: settings.ca && readFileSync(settings.ca), timeoutMs: ms(settings.timeout), numbers: settings.numbers && ("bigint" as const) };
// Under `numbers` all amounts are of the type bigint, and adding a number to one throws.
const zero = (settings.numbers ? 0n : 0) as number;
const initial = () => ({ balance: zero, name: "", ...(settings.uncopyable && { hidden: new WeakMap() }) });
const accounts = new Service<Account, Events>(settings.name ?? "accounts", initial, {
  ...options,
  instance: settings.instance,
  start: settings.start,
  rebuild: settings.rebuild,
  retryParked: settings.retry_parked,
  retired: settings.retired,
  secrets: ["iban"],
  handlingMaxMs: ms(settings.handling_max),
  healthAt: settings.port && !hasRoutes ? `127.0.0.1:${settings.port}` : undefined,
});
const bus = settings.instance ? accounts : new Bus<Events>({ ...options, source: "puppet" });

function fail(error: unknown): never {
  throw error;
}

const ends: Record<string, (step: Step<Account, Events>) => unknown> = {
  error: () => fail(new Error("it fails")),
  undefined: () => fail(undefined),
  null: () => fail(null),
  symbol: () => fail(Symbol("odd")),
  "no prototype": () => fail(Object.create(null)),
  unprintable: () => fail({ toString: fail, [inspect.custom]: fail }),
  aborted: () => AbortSignal.abort().throwIfAborted(),
  declined: () => fail(new Declined("no")),
  "half a character": () => fail(new Error("\ud83d")),
  long: () => fail(new Error("😀".repeat(3 << 19))),
  "long, and shifted": () => fail(new Error(`x${"😀".repeat(3_000)}`)),
  "half a character in data": (step) => step.emit("Made", "k", "\ud83d"),
  "half a character in a key": (step) => step.emit("Made", "\ud83d", null),
  circle: (step) => {
    const circle: unknown[] = [];
    circle.push(circle);
    step.emit("Made", "k", circle);
  },
};

async function wait(gate: string, how: string | undefined, signal: AbortSignal): Promise<void> {
  say({ gate: "enters", is_at_home: isMainThread });
  const tell = () => say({ is_cancelled: true });
  signal.addEventListener("abort", tell);
  while (!existsSync(gate)) {
    if (how === "blocking") Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 20);
    else await sleep(20, undefined, how === "stubborn" ? {} : { signal });
  }
  signal.removeEventListener("abort", tell);
  say({ gate: "leaves" });
}

const numberedKeys = (count = 0) => Array.from({ length: count }, (_, n) => `k-${n}`);
const totalOf = (states: Account[]) => states.reduce((total, { balance }) => total + balance, 0);

async function stateTotal(order: Order, step: SchedulingStep<Account, Events>): Promise<void> {
  const read = (key: string) => (order.unguarded ? accounts.stateUnguarded(key) : step.state(key));
  const keys = order.follows ? [`k-${(await read(order.account)).balance}`] : numberedKeys(order.totals);
  const states = order.together ? await (order.together === "step" ? step : accounts).states(keys) : [];
  if (!order.together) for (const key of keys) states.push(await read(key));
  const total = totalOf(states);
  say({ total });
  if (order.tells === "refusal") throw new Declined(String(total));
  if (order.tells === "error") throw new Error(String(total));
  if (!order.tells) step.emit("Stated", "statements", { balance: total });
}

async function statesOf({ keys, gate }: Line): Promise<unknown> {
  try {
    const states = await accounts.states(keys);
    if (gate) await wait(gate, undefined, new AbortController().signal);
    return states.map(({ balance, name }) => [balance, name]);
  } catch (error) {
    return error instanceof Unanswered ? error.message : fail(error);
  }
}

async function carryOut(order: Order, step: SchedulingStep<Account, Events>): Promise<void> {
  if (order.detached) return void carryOut({ ...order, detached: false }, step);
  if (order.races) await Promise.race([sleep(order.races * 1000).then(() => step.emit("Made", "late", null)), sleep(0)]);
  if (order.spoils) Object.assign(await step.state(order.account), { balance: -1 });
  if (order.totals || order.follows) return stateTotal(order, step);
  const [{ balance, name }, { amount }] = [await (order.unguarded ? accounts.stateUnguarded(order.account) : step.state(order.account)), order];
  if (order.counts) return step.emit("Stated", "statements", { events: (await accounts.read(order.account)).events.length });
  if (order.renews === "events") await accounts.read(order.account);
  if (order.renews) return step.schedule("Echo", order.account, { balance }, { afterMs: 86_400_000 });
  if (order.needs && !(await step.state(order.needs)).balance) throw new Error("not yet");
  const other = order.unless_by_service ? await accounts.state(order.unless_by_service) : order.unless && (await step.state(order.unless));
  const isAllowed = !other || !other.balance;
  if (order.pause) {
    say({ pauses: order.pause });
    await sleep(order.pause * 1000);
  }
  if (order.gate) await wait(order.gate, order.how, step.signal);
  if (order.greet) {
    step.emit("Greeted", "letters", { name });
  } else if (isAllowed && balance >= amount) {
    step.emit("Withdrawn", order.account, { amount });
  } else if (order.otherwise !== "nothing") {
    step.emit("Declined", order.account, { amount });
    if (order.otherwise === "refuse") throw new Declined(`${name} has ${balance}`.trim());
  }
  if (order.end) ends[order.end]?.(step);
}

accounts
  .fold(["Deposited", "Withdrawn", "Paid", ...(settings.folds ?? [])], (account, event) => {
    const [{ type, key }, { balance }] = [event, account];
    // A type of `settings.folds` may have no amount.
    const { amount = zero } = event.data as { amount?: number };
    if (settings.says_folds) say({ folds: key, event });
    return Object.assign(settings.in_place ? account : { ...account }, { balance: type === "Withdrawn" ? balance - amount : balance + amount });
  })
  .fold("Signed", (account, event) => {
    if (settings.says_folds) say({ folds: event.key, event });
    return { ...account, name: event.data.name };
  })
  .on("Ordered", ({ data }, step) => {
    say({ handles: data.amount });
    return carryOut(data, step);
  })
  .on("Paid", async (_, step) => step.emit("Stated", "statements", { balance: (await step.stateAtEvent()).balance }))
  .on("Echo", ({ key, data }, step) => step.emit("Echoed", key, data))
  .on("Told", ({ key, data }, step) => {
    for (const it of data.emit) step.emit(it.type, it.key, it.size ? "x".repeat(it.size) : it.data);
    for (const { to = "mail", idempotency_key: idempotencyKey, deadline, timeout, expiry, retry_on: retryOn, ...call } of data.calls) {
      step.call(to, key, { ...call, answer: "Answered", idempotencyKey, deadlineMs: ms(deadline), timeoutMs: ms(timeout), expiryMs: ms(expiry), retryOn });
    }
    for (const { type, data: carried, name, after, at, cancel } of data.timers ?? []) {
      if (cancel !== undefined) step.cancel(key, cancel);
      else step.schedule(type, key, carried, at ? { name, at: new Date(at / 1000) } : { name, afterMs: after * 1000 });
    }
  })
  .on("Answered", ({ key, data }, step) => step.emit("Heard", key, { status: data.status, body: data.body, effect: effectOf(data) }));

if (settings.outside) {
  const { credentials, hold: holdUnauthorized, rate, at_once: atOnce, keep_connections: keepConnections } = settings;
  const headersFrom = credentials ? () => ({ Authorization: readFileSync(credentials, "utf8").replace("Authorization: ", "") }) : undefined;
  const keyLifetimeMs = settings.key_lifetime && settings.key_lifetime * 1000;
  const { key_header: keyHeader, response_headers: responseHeaders, outside_ca: caFile } = settings;
  const ofProvider = { keyLifetimeMs, keyHeader, responseHeaders, ca: caFile && readFileSync(caFile) };
  accounts.outside("mail", settings.outside, { headers: { Authorization: "Bearer sesame" }, headersFrom, holdUnauthorized, rate, atOnce, keepConnections, ...ofProvider });
}
if (settings.personal) accounts.personal("Signed", ["name"], { about: "user" });
if (settings.timer) {
  accounts.every(settings.timer * 1000, "sweep", async ({ time }, step) => {
    if ((await step.state("stopped")).balance > 0) throw new Error("the clock is stopped");
    step.emit("Ticked", "clock", { time });
    if (settings.outside) step.call("mail", "clock", { path: "/swept", answer: "Answered" });
  });
}
for (const version of settings.versions ?? []) accounts.on(version, ({ key }, step) => step.call("mail", key, { path: "/placed", answer: "Answered" }));
if (settings.forms) {
  accounts.form(["Deposited", "Ordered"], (event) => {
    const data = event.data as { amount?: number; pounds?: number };
    if (data.pounds) data.amount = (data.amount ?? 0) + data.pounds * 100;
    return { ...data, amount: data.amount ?? fail(new Error("`amount` is missing")) };
  });
}

function wordFor(change: Change): string {
  if (change.kind === "appended") return change.event.id;
  return change.kind === "forgotten" ? `forgotten ${change.persons[0]}` : change.kind;
}

let checkpoint = "";

async function take(change: Change): Promise<void> {
  const data = (change.kind === "appended" ? change.event.data : {}) as { fails_until?: string; gate?: string };
  if (data.fails_until && !existsSync(data.fails_until)) throw new Error("the database is away");
  if (data.gate) await wait(data.gate, undefined, new AbortController().signal);
  say({ change: wordFor(change), data });
  checkpoint = change.checkpoint;
}

const behindMaxMs = ms(settings.read_model);
const table = behindMaxMs ? accounts.readModel("table", { types: ["Deposited", "Signed"], checkpoint: () => checkpoint, take, behindMaxMs }) : undefined;

async function keep({ id, request }: Line, order: Order): Promise<object> {
  const decision = (step: SchedulingStep<Account, Events>) => carryOut(order, step).then(() => step.state(order.account));
  const it = await accounts.decide(decision, { id: id ?? undefined, keep: true, request });
  return { kept: it.hasResult ? it.result : "none", events: it.receipts.length, position: it.position, is_repeat: it.isRepeat };
}

async function idsOf(events: AsyncIterable<{ id: string }>): Promise<string[]> {
  const ids = [];
  for await (const event of events) ids.push(event.id);
  return ids;
}

async function slip(name: string): Promise<unknown> {
  const service = new Service<number, { Slipped: null; Made: { n: number } }>(name, () => 0, { warn: (text) => say({ warns: name, text }) });
  await service.start();
  const [data, later] = [{ n: 0 }, [] as (() => void)[]];
  switch (name) {
    case "empty key":
      return (await idsOf(service.query({ key: "" }))).length;
    case "one type":
      return (await idsOf(service.query({ types: "Slipped" as never }))).length;
    case "followers":
      return (await Promise.all(Array.from({ length: 17 }, () => service.follow({ types: ["Slipped"] }).next()))).length;
    case "changed data":
      await service.decide((step) => {
        for (data.n of [1, 2]) step.emit("Made", name, data);
      });
      break;
    case "late emit":
      await service.decide((step) => later.push(() => step.emit("Made", name, { n: 1 })));
      later[0]?.();
      break;
    case "copied event": {
      const event = { type: "Made" as const, key: name, data: { n: 1 } };
      await service.publish(event);
      await service.publish({ ...event });
    }
  }
  return (await service.read(name, { types: ["Made"] })).events.map((event) => event.data.n);
}

async function result(line: Line): Promise<unknown> {
  const { key, types, after, order, live } = line;
  switch (line.do) {
    case "state":
      return accounts.state(key);
    case "states":
      return statesOf(line);
    case "total":
      return totalOf(await accounts.states(numberedKeys(line.count)));
    case "start":
    case "stop":
      return accounts[line.do]();
    case "keep":
      return keep(line, order as Order);
    case "emit": {
      const emit = (step: Step<Account, Events>) => line.events.forEach((it) => step.emit(it.type, it.key, it.data));
      await (line.in_fixture ? new Fixture(accounts).decide(emit) : accounts.decide(emit));
      return;
    }
    case "reached":
      return table?.reached(line.position, { timeoutMs: ms(line.timeout) });
    case "slip":
      return slip(line.slip);
    case "read":
      return bus.read(key, { after: after as number | undefined, types }).then(({ events, version }) => [events, version]);
    case "query":
      return idsOf(bus.query({ key, types, order: order as "asc" | "desc" }));
    case "follow":
      for await (const event of bus.follow({ types, live })) say({ follows: event.id });
      return;
    case "changes":
      for await (const it of bus.changes({ types, after: after as string | null })) {
        say({ change: wordFor(it), place: it.checkpoint });
      }
      return;
  }
  const decide = () => accounts.decide((step) => carryOut(order as Order, step), { id: line.id ?? undefined, ...line.trace });
  const receipts = await (line.do === "decide" ? decide() : bus.publish(line.events, line.guards));
  return receipts.map(({ position, version, isDuplicate }) => [position, version, isDuplicate]);
}

function answer(text: string): void {
  const line = parse(text) as Line;
  void result(line).then(
    (result) => say({ n: line.n, result: result ?? null }),
    (error: unknown) => {
      const { name, message, reason, head } = error as Refused & Inconsistent;
      if (error instanceof BusError) say({ n: line.n, error: name, reason: reason ?? head });
      else say({ n: line.n, error: error instanceof Declined ? name : "Failed", reason: message });
    },
  );
}

async function serveRoutes(): Promise<void> {
  const { default: express } = await import("express");
  const app = express().use(express.text({ type: () => true }), (request, response, next) => {
    response.locals.caller = request.get("Caller");
    next();
  });
  app.post("/decide", decision(accounts, 200, (step, { body }) => carryOut(parse(body as string) as Order, step)));
  app.get("/state/:key", async ({ params }, response) => response.send(stringify(await accounts.state(params.key))));
  app.get("/total/:count", async ({ params }, response) => response.json({ total: totalOf(await accounts.states(numberedKeys(Number(params.count)))) }));
  app.get(["/healthz", "/health_check"], readiness(accounts));
  const tellFailure: ErrorRequestHandler = (error: Error, _request, response, _next) => response.status(500).json({ error: error.message });
  await serve(app.use(handleErrors, tellFailure), accounts, { host: "127.0.0.1", port: settings.port });
}

function endRefused(error: Refused): void {
  console.error(error.message);
  process.exitCode = 77;
}

if (settings.describe) {
  const lacks = hasRoutes ? ["embedded", "decide", "demands"] : ["routes", "demands"];
  say({ lacks, adapter: hasRoutes, ends: Object.keys(ends), amounts: ["1000000000000000000", "5"] });
} else if (hasRoutes && settings.instance) {
  await serveRoutes().catch(endRefused);
} else if (settings.forks) {
  if (cluster.isPrimary) cluster.fork();
  await accounts.run();
} else if (bus !== accounts || settings.by_hand) {
  await bus.start();
  createInterface({ input: process.stdin }).on("line", answer);
} else {
  const lines = createInterface({ input: process.stdin }).on("line", answer);
  await accounts.run().catch(endRefused);
  lines.close();
  process.stdin.destroy();
}
