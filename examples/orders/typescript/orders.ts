/** The order service: orders are placed, and then charged by a payment provider or cancelled by a timer. */

import { readFile } from "node:fs/promises";

import { Declined, type SchedulingStep, Service, effectOf } from "dacapo";

import { type Events, MOVES, type Placed, STATUSES, placedOf } from "./order-table.js";

const PAYMENTS = process.env.PAYMENTS ?? "http://127.0.0.1:8090";
export const PAY_WITHIN_MS = Number(process.env.PAY_WITHIN ?? 30) * 1000;
const CHARGE_WITHIN_MS = 30_000;
// After so many calls of unknown effect, a charge is made void.
const ROUNDS_MAX = 2;
// A provider that is busy, or whose bank has failed, has not refused the void.
const NOT_YET = [409, 422, 424];

interface Order { status: string; pence: number }
export type OrderStep = SchedulingStep<Order, Events>;

/** The file has one line such as `Authorization: Bearer …`, and may change at any time. */
async function credentials(): Promise<Record<string, string>> {
  if (!process.env.PAYMENTS_HEADERS) return {};
  const [, name, value] = /^([\w-]+): *([^#\r\n]+)$/.exec((await readFile(process.env.PAYMENTS_HEADERS, "utf8")).trim()) ?? [];
  if (!name || !value) throw new Error(`${process.env.PAYMENTS_HEADERS} must have one header, and no comment`);
  return { [name]: value };
}

export const service = new Service<Order, Events>("orders", () => ({ status: "unknown", pence: 0 }))
  .outside("payments", PAYMENTS, { headersFrom: credentials, keyLifetimeMs: 24 * 3_600_000 })
  .personal("OrderPlaced", ["name"], { about: "customer" })
  .form("OrderPlaced", placedOf)
  .fold(MOVES, (order, event) => ({ status: STATUSES[event.type], pence: event.type === "OrderPlaced" ? event.data.pence : order.pence }));

export async function place(key: string, placed: Placed, step: OrderStep): Promise<void> {
  if ((await step.state(key)).status !== "unknown") throw new Declined("this order exists already");
  step.emit("OrderPlaced", key, placed);
  step.schedule("PaymentOverdue", key, null, { afterMs: PAY_WITHIN_MS });
}

/** Returns the amount that will be charged. */
export async function pay(key: string, step: OrderStep): Promise<number> {
  const order = await step.state(key);
  if (order.status !== "placed") throw new Declined(`this order is ${order.status}`, { status: order.status === "unknown" ? 404 : 409 });
  step.emit("PaymentBegun", key, order.pence);
  step.cancel(key, "PaymentOverdue");
  charge(key, order, 1, step);
  return order.pence;
}

function charge(key: string, order: Order, round: number, step: OrderStep): void {
  // Every charge of one order is the same charge.
  const json = { order: key, amount: order.pence };
  step.call("payments", key, { path: "/charges", json, answer: "ChargeAnswered", idempotencyKey: key, about: round, deadlineMs: CHARGE_WITHIN_MS });
}

service.on("ChargeAnswered", async ({ key, data }, step) => {
  const order = await step.state(key);
  if (order.status !== "charging") return;
  const [effect, round] = [effectOf(data), data.about ?? 1];
  // This provider declines with 402. Others do so with a 2xx, so read their body.
  if (effect === "done") step.emit("OrderPaid", key, order.pence);
  else if (effect === "refused") step.emit("OrderCancelled", key, "declined");
  // It may be charged or not.
  else if (round < ROUNDS_MAX) charge(key, order, round + 1, step);
  else voidCharge(key, step);
});

service.on("PaymentOverdue", async ({ key }, step) => {
  // The timer may have fired before it was cancelled, so the state decides.
  if ((await step.state(key)).status !== "placed") return;
  step.emit("OrderCancelled", key, "not paid in time");
  // A restored log may have lost the payment of an order that the provider has charged.
  voidCharge(key, step);
});

/** Has the provider pay back what it has charged for the order, and decline it from then on. */
function voidCharge(key: string, step: OrderStep): void {
  const request = { method: "DELETE", path: "/charges", segments: [key] };
  step.call("payments", key, { ...request, answer: "VoidAnswered", deadlineMs: CHARGE_WITHIN_MS, retryOn: NOT_YET });
}

service.on("VoidAnswered", async ({ key, data }, step) => {
  // Twice does no harm, and the new call's new idempotency key gets past a stored error.
  if (!data.status) voidCharge(key, step);
  else if (effectOf(data) !== "done") step.emit("PaymentNeedsReview", key, data.status);
  else if ((await step.state(key)).status === "charging") step.emit("OrderCancelled", key, "the payment failed");
});
