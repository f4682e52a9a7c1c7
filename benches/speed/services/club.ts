/** What the guides show only in parts: timers and numbers. It also adds up many keys. */

import { type SchedulingStep, Service } from "dacapo";
import express from "express";

interface Events {
  Moved: { pence: number };
  Joined: null;
  RenewalDue: null;
  Renewed: null;
  NumberTaken: number;
}

const service = new Service<number, Events>("club", () => 0);
service.fold("Moved", (pence, event) => pence + event.data.pence);
service.fold(["Joined", "NumberTaken"], (count) => count + 1);

function renewLater(key: string, step: SchedulingStep<number, Events>): void {
  step.schedule("RenewalDue", key, null, { afterMs: 30 * 86_400_000 });
}

service.on("Joined", ({ key }, step) => renewLater(key, step));

service.on("RenewalDue", async ({ key }, step) => {
  if (!(await step.state(key))) return;
  step.emit("Renewed", key, null);
  renewLater(key, step);
});

async function takeNumber(step: SchedulingStep<number, Events>): Promise<{ number: number }> {
  const number = (await step.state("numbers")) + 1;
  step.emit("NumberTaken", "numbers", number);
  return { number };
}

function accounts(count: string): string[] {
  return Array.from({ length: Number(count) }, (_, number) => `account-${number}`);
}

const app = express();

app.post("/tickets", async (request, response) => {
  const id = request.get("Idempotency-Key") ?? "";
  const decided = await service.decide(takeNumber, { id, request: { method: "POST", route: "/tickets" } });
  response.status(201).json(decided.result);
});

app.get("/total/:count", async (request, response) => {
  const states = await service.states(accounts(request.params.count));
  response.json({ pence: states.reduce((sum, pence) => sum + pence, 0) });
});

app.get("/loop/:count", async (request, response) => {
  let pence = 0;
  for (const key of accounts(request.params.count)) pence += await service.state(key);
  response.json({ pence });
});

await service.start();
const server = app.listen(Number(process.env.PORT), "127.0.0.1");
await service.run();
server.close();
