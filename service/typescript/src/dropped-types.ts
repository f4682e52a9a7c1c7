/**
 * Warns when a service with states no longer takes a type that another of its releases took.
 *
 * A state is folded only from the types of today's code. So after a type is renamed, its stored events count for nothing.
 * The bus lists all types that a service has taken whenever one is added or given up. It does not know which of them were folded.
 */

import type { Client } from "./client.js";
import { Refused } from "./errors.js";
import type { Event } from "./events.js";
import type { Page } from "./frames.js";

interface TypesChanged {
  types?: string[];
  given_up?: string[];
}

/** `known` are the types that the service takes, or has retired. */
export async function warnOfDroppedTypes(client: Client, known: readonly string[]): Promise<void> {
  const changes = (await readChanges(client)).map(({ data }) => data as TypesChanged);
  const listed = new Set(changes.flatMap(({ types = [], given_up = [] }) => [...types, ...given_up]));
  for (const type of [...listed].filter((it) => !known.includes(it)).sort()) {
    client.settings.warn(
      `${client.source} does not take ${type}, which another of its releases took, so no state has those events; ` +
        "if the type was renamed, fold the old name too, and else name it in `retired`",
    );
  }
}

async function readChanges({ source, link }: Client): Promise<Event[]> {
  const key = { key: `$service/${source}`, after: 0, types: ["$TypesChanged"] };
  try {
    return (await link.ask<Page>({ kind: "read", what: { key } })).events ?? [];
  } catch (error) {
    // A token may not allow the read.
    if (error instanceof Refused) return [];
    throw error;
  }
}
