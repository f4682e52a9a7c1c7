/** What the runs of an instance share, and what the workers of a program do, on a real bus. */

import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { type TestContext, test } from "node:test";

import { Service } from "../src/index.js";
import { Latch } from "../src/waiting.js";
import { startBus } from "./local-bus.js";

interface Cart {
  add(item: string): void;
  items(): string[];
}

class OpenCart implements Cart {
  private readonly list: string[] = [];

  add(item: string): void {
    this.list.push(item);
  }

  items(): string[] {
    return this.list;
  }
}

class PrivateCart implements Cart {
  readonly #list: string[] = [];

  add(item: string): void {
    this.#list.push(item);
  }

  items(): string[] {
    return this.#list;
  }
}

const { address, folder, stop } = await startBus();

async function started<State, Events>(context: TestContext, service: Service<State, Events>): Promise<void> {
  context.after(() => service.stop());
  await service.start();
}

for (const Kind of [OpenCart, PrivateCart]) {
  await test(`no reader changes the state of another, and no fold changes a reader's: ${Kind.name}`, async (context) => {
    const [key, handled, seen] = [Kind.name, new Latch(), [] as string[]];
    const service = new Service<Cart, Record<"Added" | "Checked", string>>(key, () => new Kind(), { address });
    const spoil = (...carts: Cart[]) => carts.forEach((cart) => (seen.push(cart.items().join()), cart.add("spoiled")));
    service.fold("Added", (cart, { data }) => (cart.add(data), cart));
    service.on("Checked", async (event, step) => {
      if (event.key !== key) return;
      for (const _ of [1, 2]) {
        spoil(await step.state(key), await step.stateAtEvent(), ...(await step.states([key, key])));
        spoil(await service.state(key), await service.stateUnguarded(key), ...(await service.states([key])));
      }
      handled.open();
    });
    await started(context, service);
    await service.publish([{ type: "Added", key, data: "tea" }, { type: "Checked", key, data: "" }]);
    await handled.opened;
    spoil(await service.state(key), ...(await service.states([key, key])));
    assert.deepEqual(new Set(seen), new Set(["tea"]));
    const held = await service.state(key);
    await service.publish({ type: "Added", key, data: "rum" });
    assert.deepEqual([(await service.state(key)).items(), held.items()], [["tea", "rum"], ["tea"]]);
  });
}

await test("a read without a copy gives the instance's object, and is guarded", async (context) => {
  const service = new Service("stock", () => ({ count: 0 }), { address }).fold("Stocked", ({ count }) => ({ count: count + 1 }));
  await started(context, service);
  const counts: number[] = [];
  await service.decide(async (step) => {
    const shelf = await step.stateWithoutCopy("shelf");
    assert.equal(await step.stateWithoutCopy("shelf"), shelf);
    if (counts.push(shelf.count) === 1) await service.publish({ type: "Stocked", key: "shelf" });
    step.emit("Counted", "report", shelf.count);
  });
  assert.deepEqual(counts, [0, 1]);
});

const WORKERS = `
  import cluster from "node:cluster";
  import { Worker, isMainThread } from "node:worker_threads";
  import { Service } from ${JSON.stringify(import.meta.resolve("../src/index.js"))};
  const { KIND } = process.env;
  if (cluster.isPrimary && isMainThread) for (const _ of [1, 2]) KIND === "cluster" ? cluster.fork() : new Worker(new URL(import.meta.url));
  const warn = (text) => text.includes("already connected") && console.log("shut out");
  await new Service(KIND, () => 0, { instance: "pod", warn }).start();
  console.log("serves");`;

for (const KIND of ["cluster", "threads"]) {
  const skip = process.platform !== "linux";
  await test(`the workers of one program share a name, and those of a second program wait: ${KIND}`, { skip }, async (context) => {
    writeFileSync(`${folder}/workers.mjs`, WORKERS);
    for (const expected of ["serves", "shut out"]) {
      const env = { ...process.env, KIND, DACAPO_BUS: address };
      const program = spawn(process.execPath, [`${folder}/workers.mjs`], { env, stdio: ["ignore", "pipe", "inherit"] });
      context.after(() => program.kill("SIGKILL") && once(program, "close"));
      const said: string[] = [];
      for await (const line of createInterface(program.stdout)) if (said.push(line) === 3) break;
      program.stdout.resume();
      assert.deepEqual(said, Array(3).fill(expected));
    }
  });
}

await stop();
