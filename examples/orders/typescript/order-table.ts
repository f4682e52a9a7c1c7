/** A read model: all orders in a table of SQLite. Each instance has a file of its own. */

import type { Change, Event, EventOf, Outcome } from "dacapo";
import Database from "libsql";

export interface Placed { pence: number; customer?: string; name?: string }

export interface Events {
  OrderPlaced: Placed;
  PaymentOverdue: null;
  PaymentBegun: number;
  OrderPaid: number;
  OrderCancelled: string;
  PaymentNeedsReview: number;
  ChargeAnswered: Outcome<number>;
  VoidAnswered: Outcome;
}

export const STATUSES = { OrderPlaced: "placed", PaymentBegun: "charging", OrderPaid: "paid", OrderCancelled: "cancelled" } as const;
export const MOVES = Object.keys(STATUSES) as Move[];
type Move = keyof typeof STATUSES;

export function placedOf({ data }: Event): Placed {
  // The service in Rust writes the amount alone.
  const placed = (typeof data === "number" ? { pence: data } : data) as Placed;
  if (!Number.isInteger(placed.pence)) throw new TypeError("`pence` is missing");
  return placed;
}

export class OrderTable {
  private readonly database: Database.Database;

  constructor(path: string) {
    this.database = new Database(path);
    // A commit that is lost takes its checkpoint with it, so none has to wait for the disk.
    this.database.exec(`
      PRAGMA journal_mode = WAL;
      PRAGMA synchronous = NORMAL;
      PRAGMA secure_delete = ON;
      CREATE TABLE IF NOT EXISTS orders (key TEXT PRIMARY KEY, status TEXT, pence INTEGER, customer TEXT, name TEXT);
      CREATE TABLE IF NOT EXISTS progress AS SELECT '' AS checkpoint;
    `);
    this.emptyJournal();
  }

  rows(): unknown[] {
    return this.database.prepare("SELECT key, status, pence, customer, name FROM orders ORDER BY key").all();
  }

  checkpoint(): string {
    return (this.database.prepare("SELECT checkpoint FROM progress").get() as { checkpoint: string }).checkpoint;
  }

  /** The rows and the checkpoint are one commit, so no crash makes it miss a change or take one twice. */
  take(change: Change<EventOf<Events, Move>>): void {
    this.database.transaction(() => {
      if (change.kind === "appended") this.append(change.event);
      if (change.kind === "replaced") this.run("DELETE FROM orders");
      // The customer 7 is also known as customer-7.
      for (const person of change.kind === "forgotten" ? change.persons : []) {
        this.run("UPDATE orders SET name = '(forgotten)' WHERE ? IN (customer, 'customer-' || customer)", person);
      }
      this.run("UPDATE progress SET checkpoint = ?", change.checkpoint);
    })();
    if (change.kind !== "appended") this.emptyJournal();
  }

  private append(event: EventOf<Events, Move>): void {
    if (event.type !== "OrderPlaced") return this.run("UPDATE orders SET status = ? WHERE key = ?", STATUSES[event.type], event.key);
    const { pence, customer = null, name = null } = event.data;
    this.run("REPLACE INTO orders VALUES (?, 'placed', ?, ?, ?)", event.key, pence, customer, name);
  }

  /** Older pages in it still have the names that were deleted. */
  private emptyJournal(): void {
    this.database.prepare("PRAGMA wal_checkpoint(TRUNCATE)").all();
  }

  private run(statement: string, ...values: unknown[]): void {
    this.database.prepare(statement).run(values);
  }
}
