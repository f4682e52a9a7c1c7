/** The saga on Dacapo, in TypeScript. */

import { type IncomingMessage, createServer } from "node:http";
import { json } from "node:stream/consumers";

import { type Outcome, type SchedulingStep, Service, effectOf } from "dacapo";

/** An item has `n`. An order has the rest, and the types of its events. */
interface State {
  n?: number;
  item?: string;
  wait?: number;
  Paid?: true;
  Confirmed?: true;
  Cancelled?: true;
}

type Step = SchedulingStep<State>;

const service = new Service<State>("orders", () => ({}))
  .outside("provider", process.env.PROVIDER ?? "", { keyLifetimeMs: 86_400_000, keepConnections: "KEEP_CONNECTIONS" in process.env })
  .fold(["Stocked", "Reserved"], (item, { data }) => ({ n: (item.n ?? 0) + (data as { n: number }).n }))
  .fold(["Placed", "Paid", "Confirmed", "Cancelled"], (order, { type, data }) => ({ ...order, ...(data as State), [type]: true }));

function post(step: Step, key: string, path: string, answer: string): void {
  step.call("provider", key, { path, json: { order: key }, answer, idempotencyKey: path + key });
}

function cancel(step: Step, key: string, order: State, refund: boolean): void {
  step.emit("Cancelled", key, null);
  step.emit("Stocked", order.item ?? "", { n: 1 });
  if (refund) post(step, key, "/refund", "RefundAnswered");
}

service.on("Placed", async ({ key, data }, step) => {
  const { item } = data as { item: string };
  if (!(await step.state(item)).n) return step.emit("Cancelled", key, null);
  step.emit("Reserved", item, { n: -1, order: key });
  post(step, key, "/charge", "ChargeAnswered");
});

service.on("ChargeAnswered", async ({ key, data }, step) => {
  const [order, effect] = [await step.state(key), effectOf(data as Outcome)];
  if (effect !== "done") return cancel(step, key, order, effect === "unknown");
  step.emit("Paid", key, null);
  // The confirmation may overtake the response.
  if (order.Confirmed) post(step, key, "/ship", "ShipAnswered");
  else step.schedule("Overdue", key, null, { afterMs: (order.wait ?? 900) * 1000 });
});

service.on("Overdue", async ({ key }, step) => {
  const order = await step.state(key);
  if (!order.Confirmed) cancel(step, key, order, true);
});

async function confirm(key: string, step: Step): Promise<void> {
  const order = await step.state(key);
  step.emit("Confirmed", key, null);
  if (order.Paid && !order.Cancelled) {
    step.cancel(key, "Overdue");
    post(step, key, "/ship", "ShipAnswered");
  }
}

async function route(request: IncomingMessage): Promise<void> {
  const [, , key = "", verb] = (request.url ?? "").split("/");
  const body = await json(request);
  await service.decide((step) => (verb ? confirm(key, step) : step.emit("Placed", key, body)), { id: request.url });
}

await service.start();
createServer((request, response) => {
  route(request).then(() => response.writeHead(202).end(), () => response.writeHead(503).end());
}).listen(Number(process.env.PORT), "127.0.0.1");
