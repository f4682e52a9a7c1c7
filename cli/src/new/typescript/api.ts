/** Runs the service with two routes of HTTP. Replace this file with the web framework that you use. */

import { randomUUID } from "node:crypto";
import { createServer, type IncomingMessage } from "node:http";
import { json } from "node:stream/consumers";

import { type Events, service } from "./service.js";

/** Returns the status of the response. */
async function route(request: IncomingMessage): Promise<number> {
  if (request.method !== "POST") return 404;
  const { shelf, count } = (await json(request)) as Events["Ordered"];
  if (request.url === "/deliveries") {
    await service.publish({ type: "Added", key: shelf, data: { count } });
  } else if (request.url === "/orders") {
    await service.publish({ type: "Ordered", key: `order-${randomUUID()}`, data: { shelf, count } });
  } else {
    return 404;
  }
  return 202;
}

await service.start();
createServer((request, response) => {
  route(request).then(
    (status) => response.writeHead(status).end(),
    (error: unknown) => response.writeHead(500).end(String(error)),
  );
}).listen(8080);
