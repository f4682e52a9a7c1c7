/** Runs the service with three routes of Express. */

import { randomUUID } from "node:crypto";

import { Declined } from "dacapo";
import { decision, serve } from "dacapo/express";
import express, { type RequestHandler } from "express";

import { type Events, service } from "./service.js";

// What enters the log stays there, so each value has a bound.
const COUNT_MAX = 1_000_000;
const SHELF = /^[\w.-]{1,64}$/;

type Items = Events["Ordered"];

/** It stands before a decision, so that a malformed request is not recorded. */
const checkItems: RequestHandler<object, unknown, Items> = ({ body }, _, next) => {
  const isCount = Number.isInteger(body?.count) && body.count >= 1 && body.count <= COUNT_MAX;
  if (isCount && typeof body.shelf === "string" && SHELF.test(body.shelf)) return next();
  throw new Declined(`send JSON with a shelf, such as shelf-a, and a count from 1 to ${COUNT_MAX}`, { status: 400 });
};

// In another mode, Express would show the stack of an error to clients.
const app = express().set("env", "production").use(express.json({ limit: 4096 }));

// A repeat with the same Idempotency-Key gets the first response, and has no effect.
app.post("/deliveries", checkItems, decision(service, 202, (step, { body: { shelf, count } }) => {
  step.emit("Added", shelf, { count });
  return { shelf };
}));

app.post("/orders", checkItems, decision(service, 202, (step, { body: { shelf, count } }) => {
  const key = `order-${randomUUID()}`;
  step.emit("Ordered", key, { shelf, count });
  return { order: key };
}));

app.get("/shelves/:shelf", async ({ params: { shelf } }, response) => {
  if (!SHELF.test(shelf)) throw new Declined("there is no such shelf", { status: 404 });
  response.json({ count: await service.state(shelf) });
});

await serve(app, service, { port: 8080 });
