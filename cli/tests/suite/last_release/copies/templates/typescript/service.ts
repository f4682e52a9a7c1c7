/** The service stock keeps a stock: items are added to shelves and ordered from them. A count is never below zero. */

import { Service } from "dacapo";

const MISTAKE = false;

/** The data of each type of event. */
export interface Events {
  Added: { count: number };
  Taken: { count: number };
  Ordered: { shelf: string; count: number };
  Confirmed: null;
  Declined: { left: number };
  SoldOut: null;
}

// The state of a shelf is its count, which begins as 0. Keys whose handler has failed, as in an outage, are retried by the bus.
export const service = new Service<number, Events>("stock", () => 0);

service.fold("Added", (count, event) => count + event.data.count);
service.fold("Taken", (count, event) => count - event.data.count);

service.on("Ordered", async (order, step) => {
  const { shelf, count: wanted } = order.data;
  // What the step reads is guarded: if the shelf changes meanwhile, this function runs again.
  const count = await (MISTAKE ? service.stateUnguarded(shelf) : step.state(shelf));
  if (count < wanted) {
    step.emit("Declined", order.key, { left: count });
  } else {
    step.emit("Taken", shelf, { count: wanted });
    step.emit("Confirmed", order.key, null);
  }
});

service.on("Taken", async (taken, step) => {
  // This is the count right after the event, also if the shelf has been filled since.
  if ((await step.stateAtEvent()) === 0) step.emit("SoldOut", `supply-${taken.key}`, null);
});

// A test or api.ts imports the service, and does not run it here.
if (!/(\.test|api)\.js$/.test(process.argv[1] ?? "")) await service.run();
