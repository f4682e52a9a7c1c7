/** What a read model in another database has to do, change by change. */

import type { Client, Progress } from "./client.js";
import { LogReplaced } from "./errors.js";
import { type Event, type Mark, markOf } from "./events.js";

export const FORGOTTEN = "$Forgotten";
/** What `restore --without-personal` forgets. */
const ALL_VALUES = "$copy/all";

/**
 * - `appended`: the next event.
 * - `forgotten`: delete the personal values of these persons, such as `customer-7`. Its id `7` may come too.
 * - `replaced`: the log is another one, such as a restored backup. Delete all rows: the present log follows from its beginning.
 */
export type Change<E = Event> = { readonly checkpoint: string } & (
  | { readonly kind: "appended"; readonly event: E }
  | { readonly kind: "forgotten"; readonly persons: string[] }
  | { readonly kind: "replaced" }
);

/** @internal */
export async function* changes(
  client: Client,
  types: readonly string[],
  from: string | null | undefined,
  live: boolean,
  progress?: Progress,
): AsyncGenerator<Change, void> {
  const obeyed = new Set<string>();
  for (let after = from ? markIn(from) : undefined; ; after = undefined) {
    // The connection that has brought the first row. No restore happens while it lasts.
    let firstPort: unknown;
    try {
      for await (const event of client.follow(types.length > 0 ? [...new Set([...types, FORGOTTEN])] : [], after, live, progress)) {
        if (!after) firstPort ??= client.link.port;
        const names = event.type === FORGOTTEN ? (event.data as { forgotten: string[] }).forgotten : undefined;
        if (names?.includes(ALL_VALUES) && !obeyed.has(event.id)) {
          obeyed.add(event.id);
          if (!firstPort || firstPort !== client.link.port) throw new LogReplaced();
        }
        const checkpoint = checkpointOf(event);
        // The other names are of the bus's own copies.
        const persons = names?.filter((name) => !name.startsWith("$"));
        if (!persons) yield { kind: "appended", event, checkpoint };
        else if (persons.length > 0) yield { kind: "forgotten", persons, checkpoint };
      }
      return;
    } catch (error) {
      if (client.link.wasClosed) return;
      if (!(error instanceof LogReplaced)) throw error;
    }
    yield { kind: "replaced", checkpoint: "" };
  }
}

export function checkpointOf(event: Event): string {
  return JSON.stringify(markOf(event));
}

export function markIn(checkpoint: string): Mark {
  try {
    const mark = JSON.parse(checkpoint) as Mark;
    if (mark.map((it) => typeof it).join() === "number,number,number,string,string" && mark[1] > 0) return mark;
  } catch {
    // It is refused like any other text.
  }
  throw new TypeError(`"${checkpoint}" is no checkpoint; store that of a change whole, as a text`);
}
