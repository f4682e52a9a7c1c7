/** Tests the service without a bus, and on a bus of its own. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { test } from "node:test";

import { Bus, Fixture } from "dacapo";

import { type Events, service as stock } from "./service.js";

await test("a shelf was sold out although it is full again", async () => {
  const fixture = new Fixture(stock).typed();
  const [, taken] = fixture.given(...["Added", "Taken", "Added"].map((type) => ({ type, key: "shelf-a", data: { count: 2 } })));
  assert.ok(taken);
  assert.deepEqual((await fixture.handle(taken)).map(({ type }) => type), ["SoldOut"]);
});

await test("the last item goes to one of two orders", { timeout: 60_000 }, async (context) => {
  const folder = await mkdtemp(join(tmpdir(), "bus-"));
  const server = spawn("dacapo", ["serve", "--json", "--db", join(folder, "bus.db"), "--listen", "127.0.0.1:0"]);
  const [line] = (await once(createInterface(server.stdout), "line")) as [string];
  const { bus: address } = JSON.parse(line) as { bus: string };
  const service = spawn(process.execPath, ["dist/service.js"], { env: { ...process.env, DACAPO_BUS: address } });
  const bus = new Bus<Events>({ address });
  context.after(async () => {
    await bus.stop();
    for (const child of [service, server]) if (child.kill()) await once(child, "exit");
    await rm(folder, { recursive: true });
  });

  await bus.start();
  await bus.publish({ type: "Added", key: "shelf-a", data: { count: 1 } });
  for (const key of ["order-1", "order-2"]) await bus.publish({ type: "Ordered", key, data: { shelf: "shelf-a", count: 1 } });
  const decisions: string[] = [];
  for await (const event of bus.follow({ types: ["Confirmed", "Declined"] })) if (decisions.push(event.type) === 2) break;
  assert.deepEqual(decisions, ["Confirmed", "Declined"]);
});
