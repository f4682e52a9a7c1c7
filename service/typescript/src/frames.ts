/** What the bus sends, as far as this client looks at it. */

import type { Event } from "./events.js";

export const MESSAGE_BYTES_MAX = 4 << 20;
/** Until a `welcome` says otherwise. */
export const SILENCE_MAX_MS = 5000;
/** The `request` of the frames in which the bus tells of personal fields, unasked. */
export const NOTICE = Number.MAX_SAFE_INTEGER;
/** The `request` of the frame in which it says that deliveries may be paused. */
export const PAUSES_GRANTED = NOTICE - 1;
/** The `request` of the frame in which it asks a courier for the calls that have no attempt under way. */
export const GIVE_BACK = NOTICE - 2;

export interface Token {
  term: number;
  session: number;
  epoch: number;
  attempt: number;
}

export function isSame(one: Token, other?: Token): boolean {
  return one.term === other?.term && one.session === other.session && one.epoch === other.epoch && one.attempt === other.attempt;
}

export interface Head {
  key: string;
  version: number;
}

export interface Produced extends Head {
  id: string;
  position: number;
  time: number;
}

export interface Page {
  kind: "events" | "rebuilt";
  request: number;
  position: number;
  events?: Event[];
  heads?: Head[];
  more?: boolean;
  /** The link adds the size of the message that it came in. */
  messageBytes: number;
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
  term: number;
  position: number;
  heartbeat_deadline_ms: number;
  delivery_deadline_ms: number;
  folded?: { folds: Record<string, string[]>; unknown?: string[] };
  annexes?: boolean;
  annex_version?: number;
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
export type Ending =
  | { kind: "completed"; position: number; already: boolean; produced?: Produced[] }
  | { kind: "conflict"; position: number; token: Token; heads: Head[] }
  | { kind: "fenced"; position: number; token: Token }
  | { kind: "rejected"; position: number; token: Token; reason: string; message: string }
  | Failure;

export type Frame =
  | Page
  | Receipts
  | Welcome
  | Ending
  | { kind: "deliver"; token: Token; previous: number; event: Event }
  | { kind: "closing"; reason: string }
  | { kind: "resume" | "pong" };
