/** Runs the service with three routes of HTTP. Replace this file with the web framework that you use. */

import { randomUUID } from "node:crypto";
import { createServer, type IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";

import { BusError, Declined, type Step } from "dacapo";

import { type Events, service } from "./service.js";

// What enters the log stays there, so each value has a bound.
const COUNT_MAX = 1_000_000;
const BODY_BYTES_MAX = 4096;
const SHELF = /^[\w.-]{1,64}$/;

function isValid({ shelf, count }: Events["Ordered"]): boolean {
  const isCount = Number.isInteger(count) && count >= 1 && count <= COUNT_MAX;
  return isCount && typeof shelf === "string" && SHELF.test(shelf);
}

function deliver({ shelf, count }: Events["Ordered"], step: Step<number, Events>): object {
  step.emit("Added", shelf, { count });
  return { shelf };
}

function order({ shelf, count }: Events["Ordered"], step: Step<number, Events>): object {
  const key = `order-${randomUUID()}`;
  step.emit("Ordered", key, { shelf, count });
  return { order: key };
}

/** Returns the body of the response. */
async function route(request: IncomingMessage): Promise<unknown> {
  const { method, url = "", headers } = request;
  const shelf = url.replace(/^\/shelves\//, "");
  if (method === "GET" && SHELF.test(shelf)) return { count: await service.state(shelf) };
  const decision = { "/deliveries": deliver, "/orders": order }[url];
  if (method !== "POST" || !decision) throw new Declined("there is no such route", { status: 404 });
  const isSmall = Number(headers["content-length"]) <= BODY_BYTES_MAX;
  const body = (isSmall ? await json(request).catch(() => null) : null) as Events["Ordered"] | null;
  if (!body || !isValid(body)) throw new Declined(`send a shelf, such as shelf-a, and a count from 1 to ${COUNT_MAX}`, { status: 400 });
  // A repeat with the same Idempotency-Key gets the first result, and has no effect.
  const { result } = await service.decide((step) => decision(body, step), {
    id: headers["idempotency-key"]?.toString(),
    request: { method, route: url, body, status: 202 },
    traceparent: headers.traceparent,
  });
  return result;
}

function statusOf(error: unknown): number {
  if (error instanceof Declined) return error.status;
  return error instanceof BusError ? 503 : 500;
}

await service.start();
const server = createServer((request, response) => {
  const respond = (status: number, body: unknown) => response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
  route(request).then(
    (result) => respond(request.method === "GET" ? 200 : 202, result),
    (error: unknown) => respond(statusOf(error), { error: String(error) }),
  );
}).listen(8080);
// At SIGTERM the service finishes the open decisions, and refuses new ones.
await service.run();
server.close();
