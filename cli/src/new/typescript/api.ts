/** Runs the service with two routes of HTTP. Replace this file with the web framework that you use. */

import { randomUUID } from "node:crypto";
import { createServer, type IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";

import { Declined, type Step } from "dacapo";

import { type Events, service } from "./service.js";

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
  const decision = { "/deliveries": deliver, "/orders": order }[url];
  if (method !== "POST" || !decision) throw new Declined("there is no such route", { status: 404 });
  const body = (await json(request).catch(() => null)) as Events["Ordered"] | null;
  if (!body || typeof body.shelf !== "string" || !/^[\w.-]{1,64}$/.test(body.shelf) || !Number.isInteger(body.count)) {
    throw new Declined("send a shelf, such as shelf-a, and a count", { status: 400 });
  }
  // A repeat with the same Idempotency-Key gets the first result, and has no effect.
  const { result } = await service.decide((step) => decision(body, step), {
    id: headers["idempotency-key"]?.toString(),
    request: { method, route: url, body, status: 202 },
    traceparent: headers.traceparent,
  });
  return result;
}

await service.start();
createServer((request, response) => {
  const respond = (status: number, body: unknown) => response.writeHead(status, { "content-type": "application/json" }).end(JSON.stringify(body));
  route(request).then(
    (result) => respond(202, result),
    (error: unknown) => respond(error instanceof Declined ? error.status : 500, { error: String(error) }),
  );
}).listen(8080);
