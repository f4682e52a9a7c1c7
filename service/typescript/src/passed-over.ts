/**
 * Tells how many events a service has passed over because it starts "now". Without that, they would be lost in silence.
 *
 * Only the session that has registered the service counts them, so a restart says nothing. The log ends with the registration when
 * that session is welcomed.
 */

import type { Client } from "./client.js";
import { Busy, Refused } from "./errors.js";
import type { Page } from "./frames.js";

// Counting reads the events, so it stops at so many.
const COUNTED_MAX = 10_000;

export async function tellOfPassedOver(client: Client, types: readonly string[], welcomedAt: number): Promise<void> {
  const { source, link, settings } = client;
  const key = { key: `$service/${source}`, after: 0, types: ["$ServiceRegistered"] };
  try {
    const { events: registrations } = await link.ask<Page>({ kind: "read", what: { key } });
    // A stream without types would have all events.
    if (types.length === 0 || registrations?.[0]?.position !== welcomedAt) return;
    const { count, hasMore } = await counted(client, types, welcomedAt);
    if (count === 0) return;
    settings.warn(
      `${source} starts "now", so it has passed over ${hasMore ? "at least " : ""}${count} of the log's events; ` +
        `its states have them, its handlers do not. \`dacapo types ${source} --from-beginning TYPE\` runs those, and makes their calls`,
    );
  } catch (error) {
    // A token may not allow the reads, and no work waits for a bus that has no room for them.
    if (!(error instanceof Refused || error instanceof Busy)) throw error;
  }
}

/** How many events of these types were found, and whether there may be more. */
async function counted({ link }: Client, types: readonly string[], before: number): Promise<{ count: number; hasMore: boolean }> {
  const pages = link.request<Page>({ kind: "rebuild", after: 0, types, follow: false, credit: 1 });
  try {
    for (let count = 0; ; ) {
      const { events = [], more = false, position } = await pages.next();
      count += events.filter((event) => event.position < before).length;
      const hasMore = more && position < before;
      const goesOn = hasMore && count < COUNTED_MAX;
      // A credit of 0 ends the stream.
      if (more) link.send({ kind: "credit", request: pages.number, credit: Number(goesOn) });
      if (!goesOn) return { count, hasMore };
    }
  } finally {
    link.forget(pages.number);
  }
}
