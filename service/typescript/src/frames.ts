/** What the bus sends, as far as this client looks at it. */

import type { Event } from "./events.js";

export interface Token {
  term: number;
  session: number;
  epoch: number;
  attempt: number;
}

export interface Head {
  key: string;
  version: number;
}

export interface Page {
  kind: "events" | "rebuilt";
  request: number;
  events?: Event[];
  heads?: Head[];
  more?: boolean;
}

export interface Receipts {
  kind: "receipts";
  request: number;
  receipts: (
    | { status: "accepted" | "duplicate"; position: number; version: number }
    | { status: "inconsistent"; key: string; head: number }
    | { status: "refused"; reason: string; message: string }
    | { status: "throttled" }
  )[];
}

export interface Welcome {
  kind: "welcome";
  heartbeat_deadline_ms: number;
  delivery_deadline_ms: number;
}

export interface Failure {
  kind: "error";
  code: string;
  message: string;
  help: string;
  request?: number;
  position?: number;
}

/** What becomes of a delivery. */
export type Outcome =
  | { kind: "completed"; position: number }
  | { kind: "conflict"; position: number; token: Token; heads: Head[] }
  | { kind: "fenced"; position: number; token: Token }
  | { kind: "rejected"; position: number; token: Token; reason: string; message: string }
  | Failure;

export type Frame =
  | Page
  | Receipts
  | Welcome
  | Outcome
  | { kind: "deliver"; token: Token; previous: number; event: Event }
  | { kind: "closing"; reason: string }
  | { kind: "resume" | "pong" };
