/** Turns a provider's signed webhook into one event, however often it comes. */

import { createHmac, timingSafeEqual } from "node:crypto";
import { once } from "node:events";

import { Service, Unanswered } from "dacapo";
import express, { type ErrorRequestHandler, type Request } from "express";

const SECRET = process.env.WEBHOOK_SECRET ?? "";
if (!SECRET) throw new Error("WEBHOOK_SECRET is empty; set it to the provider's signing secret");
const AGE_MAX_MS = 300_000;

interface Hook { id: string; order: string; pence: number }

const service = new Service<null, { Settled: number }>("webhooks", () => null);
const app = express();

/** The signature is the HMAC-SHA256 of the timestamp, a dot and the body, in hexadecimal digits. */
function isGenuine(request: Request, raw: Buffer): boolean {
  const timestamp = request.get("Webhook-Timestamp") ?? "";
  const signature = Buffer.from(request.get("Webhook-Signature") ?? "");
  const expected = Buffer.from(createHmac("sha256", SECRET).update(`${timestamp}.`).update(raw).digest("hex"));
  if (signature.length !== expected.length || !timingSafeEqual(signature, expected)) return false;
  return Math.abs(Date.now() - Number(timestamp) * 1000) <= AGE_MAX_MS;
}

app.post("/webhooks", express.raw({ type: () => true }), async (request, response) => {
  const raw = request.body as Buffer | undefined;
  if (!raw || !isGenuine(request, raw)) return response.sendStatus(401);
  const hook = JSON.parse(raw.toString()) as Hook;
  await service.decide((step) => step.emit("Settled", `order-${hook.order}`, hook.pence), { id: `webhook ${hook.id}` });
  response.sendStatus(204);
});

const tryAgain: ErrorRequestHandler = (error, _, response, next) => {
  if (error instanceof Unanswered) response.sendStatus(503);
  else next(error);
};

await service.start();
const server = app.use(tryAgain).listen(Number(process.env.PORT ?? 8080), "127.0.0.1");
await Promise.race([once(process, "SIGTERM"), once(process, "SIGINT")]);
await once(server.close(), "close");
await service.stop();
