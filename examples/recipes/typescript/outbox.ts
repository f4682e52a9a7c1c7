/**
 * An application with a database of its own, whose changes reach the bus through an outbox table.
 *
 * `outbox.js price PRODUCT PENCE` makes a change, and needs no bus. `outbox.js relay` publishes the changes.
 */

import { randomUUID } from "node:crypto";
import { setTimeout as sleep } from "node:timers/promises";

import { Bus, Unanswered } from "dacapo";
import Database from "libsql";

interface Row { id: string; type: string; key: string; data: string }

const database = new Database(process.env.DATABASE ?? "shop.db");
database.exec(`
  PRAGMA busy_timeout = 5000;
  CREATE TABLE IF NOT EXISTS prices (product TEXT PRIMARY KEY, pence INTEGER);
  CREATE TABLE IF NOT EXISTS outbox (number INTEGER PRIMARY KEY, id TEXT UNIQUE, type TEXT, key TEXT, data TEXT);
`);

function setPrice(product: string, pence: number): void {
  const row = [randomUUID(), "Priced", `product-${product}`, JSON.stringify({ pence })];
  // The change and its event are one transaction.
  database.transaction(() => {
    database.prepare("INSERT OR REPLACE INTO prices VALUES (?, ?)").run([product, pence]);
    database.prepare("INSERT INTO outbox (id, type, key, data) VALUES (?, ?, ?, ?)").run(row);
  })();
}

async function publishRows(bus: Bus): Promise<void> {
  const rows = database.prepare("SELECT * FROM outbox ORDER BY number LIMIT 1000").all() as Row[];
  for (const { id, type, key, data } of rows) {
    await bus.publish({ id, type, key, data: JSON.parse(data) });
    database.prepare("DELETE FROM outbox WHERE id = ?").run([id]);
  }
}

async function relay(): Promise<void> {
  const bus = new Bus({ source: "shop" });
  await bus.start();
  for (;;) {
    try {
      await publishRows(bus);
    } catch (error) {
      // While the bus is away, the rows stay.
      if (!(error instanceof Unanswered)) throw error;
    }
    await sleep(200);
  }
}

const [verb, product, pence] = process.argv.slice(2);
if (verb === "price" && product && /^\d+$/.test(pence ?? "")) setPrice(product, Number(pence));
else if (verb === "relay") await relay();
else throw new Error("usage: outbox.js price PRODUCT PENCE | relay");
