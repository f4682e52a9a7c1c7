/** The routes of the order service, with express. */

import { Declined, Unanswered } from "dacapo";
import express, { type ErrorRequestHandler, type Request } from "express";

import { OrderTable } from "./order-table.js";
import { type OrderStep, pay, place, service } from "./orders.js";

const ID = /^[\w-]{1,64}$/;

const table = new OrderTable(process.env.DATABASE ?? "orders.db");

async function decide(request: Request<{ id: string }>, decision: (key: string, step: OrderStep) => Promise<void>): Promise<void> {
  const [{ id }, key] = [request.params, request.get("Idempotency-Key")];
  if (!ID.test(id)) throw new Declined("this is no id of an order", { status: 400 });
  if (!key) throw new Declined("send an Idempotency-Key", { status: 400 });
  const { reason } = service.health();
  if (reason) throw new Unanswered(reason);
  await service.decide((step) => decision(`order-${id}`, step), { id: `${request.path} ${key}` });
}

const refuse: ErrorRequestHandler = (error, _, response, next) => {
  if (!(error instanceof Declined || error instanceof Unanswered)) return next(error);
  response.status(error instanceof Declined ? error.status : 503).json({ error: error.message });
};

const app = express();

app.put("/orders/:id", express.json({ type: () => true }), async (request, response) => {
  const { pence, customer, name } = (request.body ?? {}) as Record<string, unknown>;
  const isAmount = typeof pence === "number" && Number.isSafeInteger(pence) && pence > 0;
  if (!isAmount || typeof customer !== "string" || !ID.test(customer) || typeof name !== "string") {
    throw new Declined("send pence, the customer's id and a name", { status: 400 });
  }
  await decide(request, (key, step) => place(key, { pence, customer, name }, step));
  response.status(201).json("placed");
});

app.post("/orders/:id/pay", async (request, response) => {
  await decide(request, pay);
  response.status(202).json("charging");
});

app.get("/orders", (_, response) => response.json(table.rows()));

app.get("/healthz", (_, response) => {
  const { isHealthy, reason = "ok" } = service.health();
  response.status(isHealthy ? 200 : 503).json(reason);
});

const server = app.use(refuse).listen(Number(process.env.PORT ?? 8080), process.env.HOST ?? "0.0.0.0");
// If the table fails, the process ends, and does not serve old rows.
await Promise.all([service.run(), table.follow(service)]);
server.close();
