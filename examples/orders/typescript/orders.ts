/** The order service: orders are placed, and then charged by a payment provider or cancelled by a timer. */

import { Declined, type SchedulingStep, Service } from "dacapo";

import { type Events, MOVES, type Placed, STATUSES, placedOf } from "./order-table.js";

export const PAY_WITHIN_MS = Number(process.env.PAY_WITHIN ?? 30) * 1000;
const CHARGE_WITHIN_MS = 30_000;

interface Order { status: string; pence: number }
export type OrderStep = SchedulingStep<Order, Events>;

export const service = new Service<Order, Events>("orders", () => ({ status: "unknown", pence: 0 }))
  .outside("payments", process.env.PAYMENTS ?? "http://127.0.0.1:8090")
  .personal("OrderPlaced", ["name"], { about: "customer" })
  .form("OrderPlaced", placedOf)
  .fold(MOVES, (order, event) => ({ status: STATUSES[event.type], pence: event.type === "OrderPlaced" ? event.data.pence : order.pence }));

export async function place(key: string, placed: Placed, step: OrderStep): Promise<void> {
  if ((await step.state(key)).status !== "unknown") throw new Declined("this order exists already");
  step.emit("OrderPlaced", key, placed);
  step.schedule("PaymentOverdue", key, null, { afterMs: PAY_WITHIN_MS });
}

export async function pay(key: string, step: OrderStep): Promise<void> {
  const order = await step.state(key);
  if (order.status !== "placed") throw new Declined(`this order is ${order.status}`, { status: order.status === "unknown" ? 404 : 409 });
  step.emit("PaymentBegun", key, order.pence);
  step.cancel(key, "PaymentOverdue");
  charge(key, order, step);
}

function charge(key: string, order: Order, step: OrderStep): void {
  // Every charge of one order is the same charge.
  const json = { order: key, amount: order.pence };
  step.call("payments", key, { path: "/charges", json, answer: "ChargeAnswered", idempotencyKey: key, deadlineMs: CHARGE_WITHIN_MS });
}

service.on("ChargeAnswered", async ({ key, data: { status } }, step) => {
  const order = await step.state(key);
  if (order.status !== "charging") return;
  // Without a status it may be charged or not.
  if (!status) charge(key, order, step);
  else if (status < 300) step.emit("OrderPaid", key, order.pence);
  else step.emit("OrderCancelled", key, "declined");
});

service.on("PaymentOverdue", async ({ key }, step) => {
  // The timer may have fired before it was cancelled, so the state decides.
  if ((await step.state(key)).status !== "placed") return;
  step.emit("OrderCancelled", key, "not paid in time");
  voidCharge(key, step);
});

function voidCharge(key: string, step: OrderStep): void {
  // A restored log may have lost the payment of an order that the provider has charged.
  step.call("payments", key, { method: "DELETE", path: "/charges", segments: [key], answer: "VoidAnswered" });
}

service.on("VoidAnswered", ({ key, data: { status } }, step) => {
  if (!status) voidCharge(key, step);
});
