/** The routes of the order service, with express. */

import { Declined, Unanswered } from "dacapo";
import express, { type ErrorRequestHandler, type Request } from "express";

import { MOVES, OrderTable } from "./order-table.js";
import { type OrderStep, pay, place, service } from "./orders.js";

const ID = /^[\w-]{1,64}$/;

const table = new OrderTable(process.env.DATABASE ?? "orders.db");
const readModel = service.readModel("table", { types: MOVES, checkpoint: () => table.checkpoint(), take: (change) => table.take(change) });

function decide<Result>(request: Request<{ id: string }>, route: string, status: number, decision: (key: string, step: OrderStep) => Result) {
  const [{ id }, key] = [request.params, request.get("Idempotency-Key")];
  if (!ID.test(id)) throw new Declined("this is no id of an order", { status: 400 });
  if (!key) throw new Declined("send an Idempotency-Key", { status: 400 });
  return service.decide((step) => decision(`order-${id}`, step), {
    id: `${request.path} ${key}`,
    request: { method: request.method, route, parameters: { id }, body: request.body, status, key },
    traceparent: request.get("traceparent"),
  });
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
  await decide(request, "/orders/:id", 201, (key, step) => place(key, { pence, customer, name }, step));
  response.status(201).json("placed");
});

app.post("/orders/:id/pay", async (request, response) => {
  const { result } = await decide(request, "/orders/:id/pay", 202, pay);
  response.status(202).json({ charging: result ?? null });
});

app.get("/orders", async (_, response) => {
  // A customer sees their order, whichever instance has taken it.
  await readModel.reached();
  response.json(table.rows());
});

app.get("/readyz", (_, response) => {
  const { isHealthy, reason = "ok" } = service.health();
  response.status(isHealthy ? 200 : 503).json(reason);
});

const server = app.use(refuse).listen(Number(process.env.PORT ?? 8080), process.env.HOST ?? "0.0.0.0");
await service.run();
server.close();
