/**
 * Warns when a service with calls is given an event from before it first registered.
 *
 * To the bus, a renamed service is a new one, so it would make all calls of its former name again.
 */

import type { Client } from "./client.js";
import type { Event } from "./events.js";
import type { Page } from "./frames.js";

/** Warns once in the life of an instance. */
export class OldEvents {
  private hasWarned = false;
  private registration?: Event;

  constructor(private readonly client: Client) {}

  /** For each session, since the log may be another one. */
  async readRegistration(): Promise<void> {
    const key = { key: `$service/${this.client.source}`, after: 0, types: ["$ServiceRegistered"] };
    const { events } = await this.client.link.ask<Page>({ kind: "read", what: { key } });
    this.registration = events?.[0];
  }

  warnIfOld({ type, position, time }: Event): void {
    if (this.hasWarned || !this.registration || position >= this.registration.position) return;
    this.hasWarned = true;
    const seconds = Math.floor(Math.max(0, this.registration.time - time) / 1_000_000);
    const age = seconds < 7200 ? `${seconds} s` : `${Math.floor(seconds / 3600)} h`;
    this.client.settings.warn(
      `${this.client.source} may make calls for old events: it gets ${type} at position ${position}, from ${age} before it first registered; ` +
        'if it was renamed, they may take effect twice, so stop it, and see `dacapo why`; a new service passes old events over if its start is "now"',
    );
  }
}
