/** Does with the client what lines of JSON say. `service/scenarios.py` drives it, and its twin in Python. */

import { readFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

import { parse, stringify } from "./src/exact.js";
import { Bus, BusError, type Inconsistent, type NewEventOf, type Refused, Service, type Step } from "./src/index.js";

interface Order {
  from: string;
  amount: number;
  unless?: string;
  sleep?: number;
  fail?: number;
}

interface Events {
  Deposited: number;
  Withdrawn: number;
  Declined: number;
  Ordered: Order;
  Echo: unknown;
  Echoed: unknown;
}

interface Line extends Order {
  n: number;
  do: string;
  events: NewEventOf<Events>[];
  guards?: Record<string, number>;
  id?: string;
  key: string;
  after?: number;
  types?: (keyof Events)[];
  order: "asc" | "desc";
  live: boolean;
}

const settings = parse(process.argv[2] ?? "") as { instance?: string; rebuild?: boolean; ca?: string; timeout?: number };
const options = { ca: settings.ca && readFileSync(settings.ca), timeoutMs: (settings.timeout ?? 30) * 1000 };
const accounts = new Service<number, Events>("accounts", () => 0, { ...options, instance: settings.instance, rebuild: settings.rebuild });
const bus = settings.instance ? accounts : new Bus<Events>({ ...options, source: "puppet" });
const failures = new Map<string, number>();
const say = (line: object) => console.log(stringify(line));

async function withdraw(order: Order, step: Step<number, Events>): Promise<void> {
  const isCovered = (await step.state(order.from)) >= order.amount;
  const isAllowed = order.unless === undefined || (await step.state(order.unless)) === 0;
  if (order.sleep) {
    say({ sleeps: order.from });
    await sleep(order.sleep * 1000, undefined, { signal: step.signal });
  }
  step.emit(isCovered && isAllowed ? "Withdrawn" : "Declined", order.from, order.amount);
}

accounts
  .fold(["Deposited", "Withdrawn"], (balance, event) => {
    if (settings.rebuild) say({ folds: event.id });
    return balance + event.data * (event.type === "Deposited" ? 1 : -1);
  })
  .on("Ordered", async (event, step) => {
    say({ handles: event.id });
    failures.set(event.id, (failures.get(event.id) ?? 0) + 1);
    if ((failures.get(event.id) ?? 0) <= (event.data.fail ?? 0)) throw new Error("not yet");
    await withdraw(event.data, step);
  })
  .on("Echo", (event, step) => step.emit("Echoed", event.key, event.data));

async function result(line: Line): Promise<unknown> {
  const { key, types, after, order, live } = line;
  if (line.do === "state") return accounts.state(key);
  if (line.do === "read") return bus.read(key, { after, types }).then(({ events, version }) => [events, version]);
  if (line.do === "query") {
    const ids = [];
    for await (const event of bus.query({ key, types, order })) ids.push(event.id);
    return ids;
  }
  if (line.do === "follow") {
    for await (const event of bus.follow({ types, live })) say({ follows: event.id });
    return null;
  }
  const receipts = line.do === "decide" ? accounts.decide((step) => withdraw(line, step), { id: line.id }) : bus.publish(line.events, line.guards);
  return (await receipts).map(({ position, version, isDuplicate }) => [position, version, isDuplicate]);
}

const lines = createInterface({ input: process.stdin }).on("line", (text) => {
  const line = parse(text) as Line;
  void result(line).then(
    (result) => say({ n: line.n, result }),
    (error: Refused & Inconsistent) => {
      if (!(error instanceof BusError)) throw error;
      say({ n: line.n, error: error.name, reason: error.reason ?? null, head: error.head ?? null });
    },
  );
});

if (bus === accounts) {
  await accounts.run().catch((error: Refused) => {
    say({ ends: error.reason });
    process.exitCode = 77;
  });
  lines.close();
  process.stdin.destroy();
} else {
  await bus.start();
}
