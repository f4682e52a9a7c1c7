/** Publishing and reading. */

import { randomBytes } from "node:crypto";

import { type Change, changes } from "./changes.js";
import { Client } from "./client.js";
import type { Warn } from "./errors.js";
import { type AnyEvents, type Event, type EventOf, type History, type NewEvent, type NewEventOf, type Receipt, listed, markOf, newId } from "./events.js";
import { type Numbers, snapshot } from "./exact.js";
import { noteReadOfEvents } from "./guards.js";
import { type Settings, origin } from "./link.js";
import { reportPublish } from "./step-report.js";

export interface BusOptions {
  /** One bus, or several with commas. The default is `DACAPO_BUS`. */
  address?: string;
  /** Who publishes. */
  source?: string;
  /** The default is `DACAPO_TOKEN`. */
  token?: string;
  /** The certificates to trust, in PEM. The default is those that Node trusts. */
  ca?: string | Buffer;
  /** After so long a call rejects with `Unanswered`. The default is 30 s. */
  timeoutMs?: number;
  /** Is told of lost connections, failed handlers and slips. The default is `console.warn`. */
  warn?: (text: string, error?: unknown) => void;
  /** How the numbers in the data of events are read. The default is `native`. */
  numbers?: Numbers;
}

/** Conditions, all of which must hold. */
export interface Query<Types> {
  key?: string;
  types?: readonly Types[];
  correlation?: string;
  source?: string;
  id?: string;
  order?: "asc" | "desc";
}

// The ids that `publish` sets end so, and these objects got one. Another object with such an id is a copy.
const OWN_IDS = randomBytes(3).toString("hex");
const named = new WeakSet<NewEvent>();

/** @internal Symbols meet no member of a user's subclass. */
export const CLIENT = Symbol("client");
/** @internal */
export const NEW_CLIENT = Symbol("new client");

/** A connection to a bus that outlasts its restarts. It begins with `start` and ends with `stop`. */
export class Bus<Events = AnyEvents> {
  /** @internal */ [CLIENT]: Client;

  constructor(options: BusOptions = {}) {
    this[CLIENT] = new Client(options.source ?? "node", settingsOf(options));
  }

  /** Begins to connect. */
  async start(): Promise<void> {
    const former = this[CLIENT];
    if (former.isSpent) this[CLIENT] = this[NEW_CLIENT]();
    await Promise.all([former.isSpent && former.stop(), this[CLIENT].start()]);
  }

  /** Ends the connection, and the calls and streams that use it. `start` makes a new one. */
  stop(): Promise<void> {
    return this[CLIENT].stop();
  }

  /** Publishes all events or none. `guards` are keys that were only read, with the versions that they must still have. */
  async publish(events: NewEventOf<Events> | NewEventOf<Events>[], guards: Readonly<Record<string, number>> = {}): Promise<Receipt[]> {
    const client = this[CLIENT];
    const copies = [events].flat().map((event: NewEvent) => {
      if (!named.has(event) && String(event.id).endsWith(OWN_IDS)) {
        client.settings.warn(`${event.type} of ${event.key} is a copy of a published event, with its id; for a new event, leave the id out`);
      }
      event.id ??= newId().slice(0, -OWN_IDS.length) + OWN_IDS;
      named.add(event);
      return { ...event, data: snapshot(event.data) };
    });
    reportPublish(client.source, copies);
    return client.inTime((signal) => client.publish(copies, { heads: Object.entries(guards).map(([key, version]) => ({ key, version })) }, signal));
  }

  /** The events of a key after a version, of these types or of all. */
  async read<T extends keyof Events & string>(key: string, options: { after?: number; types?: readonly T[] } = {}) {
    const client = this[CLIENT];
    noteReadOfEvents();
    return (await client.inTime((signal) => client.read(key, options.after ?? 0, listed(options.types ?? []), signal))) as History<EventOf<Events, T>>;
  }

  /** The events in the log for which all conditions hold. */
  async *query<T extends keyof Events & string>({ types, ...others }: Query<T> = {}): AsyncGenerator<EventOf<Events, T>> {
    noteReadOfEvents();
    const [client, given] = [this[CLIENT], Object.entries(others).filter(([, value]) => value !== undefined)];
    const fields = new URLSearchParams([...given, ...listed(types).map((type): [string, string] => ["type", type]), ["limit", "1000"]]);
    for (;;) {
      const [events, cursor] = await client.inTime((signal) => client.query(fields, signal));
      yield* events as EventOf<Events, T>[];
      if (cursor === null) return;
      fields.set("cursor", cursor);
    }
  }

  /**
   * The log from its beginning or after an event, without gap or overlap; unless `live` is false, also what comes later.
   * It waits for the bus however long that is away, and throws `LogReplaced` if the last event is not there any more.
   */
  async *follow<T extends keyof Events & string>(options: { types?: readonly T[]; after?: Event; live?: boolean } = {}) {
    noteReadOfEvents();
    const { types, after, live = true } = options;
    for await (const event of this[CLIENT].follow(listed(types), after && markOf(after), live)) yield event as EventOf<Events, T>;
  }

  /**
   * Follows the log for a read model: events of these types, forgotten persons, and a replaced log.
   * Commit the `checkpoint` of each change together with its rows, and give it as `after` at the next start. It ends at `stop`.
   */
  changes<T extends keyof Events & string>(options: { types?: readonly T[]; after?: string | null; live?: boolean } = {}) {
    noteReadOfEvents();
    return changes(this[CLIENT], listed(options.types), options.after, options.live ?? true) as AsyncGenerator<Change<EventOf<Events, T>>, void>;
  }

  /** @internal */
  [NEW_CLIENT](): Client {
    return new Client(this[CLIENT].source, this[CLIENT].settings);
  }
}

function settingsOf({ address, token, ca, timeoutMs, numbers = "native", warn: own }: BusOptions): Settings {
  if (!["native", "bigint", "decimal"].includes(numbers)) throw new TypeError(`numbers cannot be read as ${numbers}; choose native, bigint or decimal`);
  const addresses = (address || process.env.DACAPO_BUS || "http://127.0.0.1:7171").split(",").map(origin);
  const bearer = (token ?? process.env.DACAPO_TOKEN ?? "").trim();
  const warn: Warn = (text, ...error) => {
    try {
      if (own) own(text, ...error);
      else console.warn("dacapo: %s", text, ...error);
    } catch {
      // A logger that fails must not keep a delivery from its answer.
      console.warn("dacapo: %s", text);
    }
  };
  return { addresses, headers: bearer ? { authorization: `Bearer ${bearer}` } : {}, ca, timeoutMs: timeoutMs ?? 30_000, numbers, warn };
}
