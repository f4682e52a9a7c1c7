/** Publishing and reading. */

import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";

import { BusError, Inconsistent, LogReplaced, Refused, Unanswered } from "./errors.js";
import { type AnyEvents, type Event, type EventOf, type History, type NewEvent, type NewEventOf, type Receipt, newId } from "./events.js";
import { parse } from "./exact.js";
import type { Frame, Head, Page, Receipts } from "./frames.js";
import { Link, Lost } from "./link.js";
import { Latch, within } from "./waiting.js";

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
  /** Is told of lost connections and failed handlers. The default is `console.warn`. */
  warn?: (text: string, error?: unknown) => void;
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

/** A connection to a bus that outlasts its restarts. It begins with `start` and ends with `stop`. */
export class Bus<Events = AnyEvents> {
  /** @internal */ protected readonly link: Link;
  /** @internal */ protected readonly source: string;
  /** @internal */ protected readonly timeoutMs: number;
  /** @internal */ protected readonly warn: (text: string, error?: unknown) => void;
  /** @internal */ protected running?: Promise<void>;
  private resumed = new Latch();
  // The latest event that was seen, and how often the log was found without it.
  private latest?: Event;
  private replacements = 0;

  constructor(options: BusOptions = {}) {
    const address = options.address || process.env.DACAPO_BUS || "http://127.0.0.1:7171";
    [this.source, this.timeoutMs] = [options.source ?? "node", options.timeoutMs ?? 30_000];
    this.warn = options.warn ?? ((text, error) => console.warn(`dacapo: ${text}`, error ?? ""));
    const owner = { greet: () => this.greet(), hear: (frame: Frame) => this.hear(frame), lose: () => this.lose(), warn: this.warn };
    this.link = new Link(address, (options.token ?? process.env.DACAPO_TOKEN ?? "").trim(), options.ca, owner);
  }

  /** Begins to connect. */
  start(): Promise<void> {
    this.running ??= this.link.run();
    return Promise.resolve();
  }

  /** Ends the connection for good. */
  async stop(): Promise<void> {
    this.link.close();
    await this.running;
  }

  /** Publishes all events or none. `guards` are keys that were only read, with the versions that they must still have. */
  async publish(events: NewEventOf<Events> | NewEventOf<Events>[], guards: Readonly<Record<string, number>> = {}): Promise<Receipt[]> {
    return this.publishAll([events].flat(), Object.entries(guards).map(([key, version]) => ({ key, version })));
  }

  /** The events of a key after a version, of these types or of all. */
  async read<T extends keyof Events & string>(key: string, options: { after?: number; types?: readonly T[] } = {}) {
    return (await this.repeated(() => this.readOnce(key, options.after ?? 0, options.types ?? []))) as History<EventOf<Events, T>>;
  }

  /** The events in the log for which all conditions hold. */
  async *query<T extends keyof Events & string>({ types = [], ...others }: Query<T> = {}): AsyncGenerator<EventOf<Events, T>> {
    const given = Object.entries(others).filter(([, value]) => value !== undefined);
    const fields = new URLSearchParams([...given, ...types.map((type): [string, string] => ["type", type]), ["limit", "1000"]]);
    for (;;) {
      const page = (await this.repeated(() => this.get(`/v1/events?${fields.toString()}`))) as { events: Event[]; next_place: string | null };
      yield* page.events as EventOf<Events, T>[];
      if (page.next_place === null) return;
      fields.set("cursor", page.next_place);
    }
  }

  /**
   * The log from its beginning or after an event, without gap or overlap; unless `live` is false, also what comes later.
   * It waits for the bus however long that is away, and throws `LogReplaced` if the last event is not there any more.
   */
  async *follow<T extends keyof Events & string>(options: { types?: readonly T[]; after?: Event; live?: boolean } = {}) {
    const { types = [], live = true } = options;
    for (let last = options.after; ; ) {
      await this.link.usable();
      let number = 0;
      try {
        if (last && !(await this.has(last))) throw new LogReplaced();
        const pages = this.link.request<Page>({ kind: "rebuild", after: last?.position ?? 0, types, follow: live, credit: 2 });
        number = pages.number;
        for (let page = await pages.next(); live || page.kind === "events"; page = await pages.next()) {
          for (last of this.seen(page.events)) yield last as EventOf<Events, T>;
          if (page.kind === "events") this.link.send({ kind: "credit", request: number, credit: 1 });
        }
        return;
      } catch (error) {
        if (!(error instanceof Lost)) throw error;
      } finally {
        if (number) this.link.send({ kind: "credit", request: number, credit: 0 });
        this.link.forget(number);
      }
    }
  }

  /** @internal */
  protected publishAll(events: NewEvent[], guards: Head[]): Promise<Receipt[]> {
    for (const event of events) event.id ??= newId();
    const frame = { kind: "publish", events: events.map((event) => ({ ...event, source: this.source })), guards };
    const [restsOnLog, replacements] = [guards.length > 0 || events.some((it) => it.expectation !== undefined), this.replacements];
    return this.repeated(async () => {
      if (restsOnLog && replacements !== this.replacements) throw new LogReplaced();
      const resumed = this.resumed;
      const { receipts } = await this.link.ask<Receipts>(frame);
      if (receipts[0]?.status === "throttled") await resumed.opened;
      return receipts.map((receipt) => {
        if (receipt.status === "throttled") throw new Lost();
        if (receipt.status === "inconsistent") throw new Inconsistent(receipt.key, receipt.head);
        if (receipt.status === "refused") throw new Refused(receipt.reason, receipt.message);
        return { position: receipt.position, version: receipt.version, isDuplicate: receipt.status === "duplicate" };
      });
    });
  }

  /** @internal Makes an attempt over each connection, until one is answered or the time is over. */
  protected async repeated<T>(attempt: () => Promise<T>): Promise<T> {
    if (!this.running) throw new BusError("this client was not started; call `start`");
    const late = () => new Unanswered(`no answer from the bus at ${this.link.address} in ${this.timeoutMs} ms: ${this.link.trouble}`);
    return within(this.timeoutMs, late, async (signal) => {
      for (;;) {
        await this.link.usable();
        signal.throwIfAborted();
        try {
          return await attempt();
        } catch (error) {
          if (!(error instanceof Lost)) throw error;
        }
      }
    });
  }

  /** @internal Reads over the present connection, so that all pages are of one log. */
  protected async readOnce(key: string, after: number, types: readonly string[]): Promise<History> {
    const events: Event[] = [];
    for (;;) {
      const page = await this.link.ask<Page>({ kind: "read", what: { key: { key, after: events.at(-1)?.version ?? after, types } } });
      events.push(...this.seen(page.events));
      if (!page.more) return { events, version: page.heads?.[0]?.version ?? 0 };
    }
  }

  /** @internal */
  protected seen(events: Event[] = []): Event[] {
    const last = events.at(-1);
    if (last && last.position > (this.latest?.position ?? 0)) this.latest = last;
    return events;
  }

  private async has(event: Event): Promise<boolean> {
    const page = await this.link.ask<Page>({ kind: "read", what: { key: { key: event.key, after: event.version - 1 } } });
    const found = page.events?.[0];
    return found?.id === event.id && found.position === event.position && found.time === event.time;
  }

  private async get(target: string): Promise<unknown> {
    const { address, headers, ca, silenceMaxMs } = this.link;
    const [status = 0, body = ""] = await new Promise<[number?, string?]>((resolve, reject) => {
      const request = (address.startsWith("https") ? https : http).get(address + target, { headers, ca, timeout: silenceMaxMs }, (answer) => {
        text(answer).then((body) => resolve([answer.statusCode, body]), reject);
      });
      request.on("error", reject).on("timeout", () => request.destroy());
    }).catch((): [number?, string?] => []);
    if (status === 200) return parse(body);
    if (status === 409) throw new LogReplaced();
    if (status >= 400 && status < 500 && status !== 429) {
      const problem = parse(body) as { type: string; detail: string; help: string };
      throw new Refused(problem.type.replace(/.*:/, ""), `${problem.detail}; ${problem.help}`);
    }
    await sleep(100);
    throw new Lost();
  }

  /** @internal */
  protected async greet(): Promise<void> {
    if (this.latest && !(await this.has(this.latest))) {
      this.warn(`the bus at ${this.link.address} has another log than before`);
      [this.latest, this.replacements] = [undefined, this.replacements + 1];
    }
  }

  /** @internal */
  protected hear(frame: Frame): void {
    if (frame.kind === "resume") this.resume();
  }

  /** @internal */
  protected lose(): void {
    this.resume();
  }

  private resume(): void {
    this.resumed.open();
    this.resumed = new Latch();
  }
}
