/** Responds to an order with the result of its saga, or with 202 if that takes too long. */

import { once } from "node:events";
import { setTimeout as sleep } from "node:timers/promises";

import { Declined, type Outcome, type Request, Service, Unanswered, effectOf } from "dacapo";
import express from "express";

const { PAYMENTS, WAIT_SECONDS = "5", PORT = "8080" } = process.env;
if (!PAYMENTS) throw new Error("set PAYMENTS to the provider's address");
const WAIT_MS = Number(WAIT_SECONDS) * 1000;
// This provider declines with 402. Others do so with a 2xx, so read their body.
const ENDINGS = { done: "Paid", refused: "Cancelled", unknown: "NeedsReview" } as const;
const STATUSES: Record<string, number> = { Placed: 202, Paid: 201, Cancelled: 402, NeedsReview: 202 };

interface Events {
  Placed: number;
  ChargeAnswered: Outcome;
  Paid: null;
  Cancelled: null;
  NeedsReview: null;
}

const service = new Service<string, Events>("checkout", () => "new");
service.outside("payments", PAYMENTS, { keyLifetimeMs: 86_400_000 });
service.fold(["Placed", "Paid", "Cancelled", "NeedsReview"], (_, event) => event.type);

service.on("Placed", ({ key, data: pence }, step) => {
  step.call("payments", key, { path: "/charges", json: { order: key, pence }, answer: "ChargeAnswered", idempotencyKey: key });
});

service.on("ChargeAnswered", ({ key, data }, step) => step.emit(ENDINGS[effectOf(data)], key, null));

async function placeAndWait(key: string, pence: number, request: Request): Promise<string> {
  await service.decide((step) => step.emit("Placed", key, pence), { id: key, request });
  const deadline = performance.now() + WAIT_MS;
  for (;;) {
    const state = await service.state(key);
    if (state !== "Placed" || performance.now() >= deadline) return state;
    await sleep(50);
  }
}

const app = express().put("/orders/:id", express.json({ type: () => true }), async (web, response) => {
  const { id } = web.params;
  const body = web.body as { pence?: unknown } | undefined;
  const pence = Number.isInteger(body?.pence) ? Number(body?.pence) : 0;
  if (!/^[\w-]{1,64}$/.test(id) || pence < 1 || pence > 1_000_000) {
    return response.status(400).json({ error: "send a short id, and 1 to 1000000 pence" });
  }
  const request = { method: "PUT", route: "/orders/{id}", parameters: { id }, body, status: 202 };
  try {
    const state = await placeAndWait(`order-${id}`, pence, request);
    // A restore may have taken the order back. A repeat places it again.
    response.status(STATUSES[state] ?? 503).json({ state });
  } catch (error) {
    if (error instanceof Declined) response.status(error.status).json({ error: error.message });
    else if (error instanceof Unanswered) response.status(503).json({ error: "try again" });
    else throw error;
  }
});

await service.start();
const server = app.listen(Number(PORT), "127.0.0.1");
// A route reads a state after its decision, so the service must outlast the open requests.
await Promise.race([once(process, "SIGTERM"), once(process, "SIGINT")]);
await once(server.close(), "close");
await service.stop();
