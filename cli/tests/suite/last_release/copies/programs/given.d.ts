/** What the guides' examples take as given: the reader's own events, request and database. */

import type { IncomingHttpHeaders, ServerResponse } from "node:http";

import type { Event, SchedulingStep, Service } from "dacapo";
import type { RequestHandler } from "express";

declare global {
  interface Events {
    Added: { count: number };
    Ordered: { shelf: string; count: number };
    NumberTaken: number;
    Placed: { items: string[] };
    RenewalDue: null;
    MinutePassed: number;
  }

  const service: Service<number, Events>;
  const step: SchedulingStep<number, Events>;
  const key: string;

  const checkCart: RequestHandler<object, unknown, { items: string[] }>;
  const submit: (step: SchedulingStep<number, Events>) => object;
  const body: { items: string[] };
  const user: string;
  const idempotencyKey: string;
  const headers: IncomingHttpHeaders;
  const response: ServerResponse;

  const database: { transaction(work: () => void): void; run(statement: string, ...values: unknown[]): void };
  const readStoredCheckpoint: () => string;
  const writeRows: (event: Event) => void;
  const deleteValuesOf: (persons: string[]) => void;
  const deleteAllRows: () => void;
}
