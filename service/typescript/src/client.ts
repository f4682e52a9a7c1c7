/** A client from its start to its stop: it publishes and reads, and knows whether the log is still the same. */

import http from "node:http";
import https from "node:https";
import { text } from "node:stream/consumers";
import { setTimeout as sleep } from "node:timers/promises";
import { isDeepStrictEqual } from "node:util";

import { BusError, Busy, Inconsistent, LogReplaced, Lost, Refused, Unanswered } from "./errors.js";
import { type Event, type History, type Mark, type NewEvent, type Receipt, isName, markOf, withNumbers } from "./events.js";
import { parse } from "./exact.js";
import { type Frame, type Page, type Receipts, SILENCE_MAX_MS } from "./frames.js";
import type { Guards } from "./guards.js";
import { InvalidKey } from "./invalid-keys.js";
import { Link, type Settings, refusal } from "./link.js";
import { ReadWindow } from "./read-window.js";
import { Latch, within } from "./waiting.js";

// Only a person can help against these.
const FINAL = ["unauthorized", "forbidden", "types_differ", "superseded", "reserved", "malformed"];

// An error names so many of the keys that a call has waited for.
const KEYS_NAMED_MAX = 3;

// The global agents may lead to a proxy. The socket goes through none, so queries do not either.
const AGENTS = { http: new http.Agent({ keepAlive: true, timeout: 4000 }), https: new https.Agent({ keepAlive: true, timeout: 4000 }) };

/** Events of a key, its version, whether more events follow, and where the log ended. */
export interface KeyPage {
  events: Event[];
  head: number;
  hasMore: boolean;
  position: number;
}

/** Is told up to where a reader has taken a stream of the present connection, and whether the log ended there. */
export type Progress = (position: number, isEnd: boolean) => void;

export class Client {
  readonly link: Link;
  running?: Promise<void>;
  /** How often the log was found without the latest event that was seen. */
  replacements = 0;
  /** How many calls the program has made. Each may have brought it values. */
  calls = 0;
  /** Whether its service is stopping, and may outlast this connection. */
  protected awaitsCouriers = false;
  private readonly reads = new ReadWindow();
  private latest?: Mark;
  private resumed = new Latch();

  constructor(readonly source: string, readonly settings: Settings) {
    this.link = new Link(settings, { hello: () => this.hello(), greet: () => this.greet(), hear: (frame) => this.hear(frame), lose: () => this.lose() });
  }

  /** Whether a start needs a new client. */
  get isSpent(): boolean {
    return this.link.isLeaving || this.link.failure !== undefined;
  }

  start(): Promise<void> {
    this.running ??= this.link.run();
    return Promise.resolve();
  }

  async stop(): Promise<void> {
    this.link.close();
    await this.running;
  }

  /** `awaited` has the keys whose states the work still waits for. */
  async inTime<T>(work: (signal: AbortSignal) => Promise<T>, awaited: Iterable<string> = []): Promise<T> {
    const [{ link }, { timeoutMs }] = [this, this.settings];
    if (!this.running) throw new BusError("this client was not started; call `start`");
    this.calls++;
    try {
      return await within(timeoutMs, () => this.tooLate([...awaited]), work);
    } catch (error) {
      if (error !== link.failure || !(link.wasClosed && this.awaitsCouriers)) throw error;
      // A caller that tries again at once must not keep the couriers from ending.
      await new Promise((resolve) => setTimeout(resolve, 10));
      throw new Unanswered(`${this.source} is stopping; repeat the request`);
    }
  }

  /** Makes an attempt over each connection, until one is answered. */
  async repeated<T>(attempt: () => Promise<T>, signal?: AbortSignal): Promise<T> {
    for (;;) {
      if (!this.link.isUsable) await this.link.usable();
      signal?.throwIfAborted();
      try {
        return await attempt();
      } catch (error) {
        if (!(error instanceof Lost)) throw error;
      }
    }
  }

  /** `check` runs before each attempt, and throws if the events must not be sent any more. */
  publish(events: NewEvent[], { heads: guards, only }: Guards, signal: AbortSignal, check?: () => void): Promise<Receipt[]> {
    const frame = { kind: "publish", events: events.map((event) => ({ ...event, source: this.source })), guards, only };
    const [restsOnLog, replacements] = [guards.length > 0 || events.some((it) => it.expectation !== undefined), this.replacements];
    return this.repeated(async () => {
      check?.();
      if (restsOnLog && replacements !== this.replacements) throw new LogReplaced();
      const resumed = this.resumed;
      const { receipts } = await this.link.ask<Receipts>(frame);
      if (receipts[0]?.status === "throttled") await resumed.opened;
      return receipts.map((receipt) => {
        if (receipt.status === "throttled") throw new Busy();
        if (receipt.status === "inconsistent") throw new Inconsistent(receipt.key, receipt.head);
        if (receipt.status === "refused") throw new Refused(receipt.reason, receipt.message);
        return { position: receipt.position, version: receipt.version, isDuplicate: receipt.status === "duplicate" };
      });
    }, signal);
  }

  /** Reads over the present connection. */
  async page(key: string, after: number, types: readonly string[]): Promise<KeyPage> {
    if (!isName(key)) throw new InvalidKey(key);
    const { port } = this.link;
    const { events = [], heads = [], more = false, position } = await this.reads.run(() => {
      if (port !== this.link.port) throw new Lost();
      return this.link.ask<Page>({ kind: "read", what: { key: { key, after, types } } });
    });
    return { events: events.map((event) => this.seen(event)), head: heads[0]?.version ?? 0, hasMore: more, position };
  }

  read(key: string, after: number, types: readonly string[], signal?: AbortSignal): Promise<History> {
    return this.repeated(async () => {
      for (const events: Event[] = []; ; ) {
        const page = await this.page(key, events.at(-1)?.version ?? after, types);
        events.push(...page.events);
        if (!page.hasMore) return { events, version: page.head };
      }
    }, signal);
  }

  /** A page, and the cursor of the next. */
  async query(conditions: URLSearchParams, signal: AbortSignal): Promise<[Event[], string | null]> {
    const page = (await this.repeated(() => this.get(`/v1/events?${conditions.toString()}`), signal)) as { events: Event[]; next_place: string | null };
    return [page.events.map((event) => withNumbers(event, this.settings.numbers)), page.next_place];
  }

  async event(id: string, signal: AbortSignal): Promise<Event | undefined> {
    const [events] = await this.query(new URLSearchParams({ id }), signal);
    return events[0];
  }

  async *follow(types: readonly string[], after: Mark | undefined, live: boolean, progress?: Progress): AsyncGenerator<Event, void> {
    for (let hasWaited = false; ; ) {
      await this.link.usable();
      let number = 0;
      try {
        if (after && !(await this.has(after))) throw new LogReplaced();
        const [pages, port] = [this.link.request<Page>({ kind: "rebuild", after: after?.[0] ?? 0, types, follow: live, credit: 2 }), this.link.port];
        number = pages.number;
        for (let page = await pages.next(); live || page.kind === "events"; page = await pages.next()) {
          for (const event of page.events ?? []) {
            // What a slow reader has left of a former connection may be of a former log.
            if (port !== this.link.port) throw new Lost();
            after = markOf(event);
            yield this.seen(event);
            if (port === this.link.port) progress?.(event.position, false);
          }
          if (page.kind !== "events") continue;
          if (port === this.link.port) progress?.(page.position, !page.more);
          this.link.send({ kind: "credit", request: number, credit: 1 });
        }
        return;
      } catch (error) {
        if (!(error instanceof Lost)) throw error;
        if (error instanceof Busy && !hasWaited) this.settings.warn(`a follower waits: ${error.message}`);
        hasWaited ||= error instanceof Busy;
      } finally {
        if (number) this.link.send({ kind: "credit", request: number, credit: 0 });
        this.link.forget(number);
      }
    }
  }

  /** Waits until all has arrived that the bus sent before it read the last frame. A ping could overtake that. Returns where the log ends. */
  async catchUp(): Promise<number> {
    const page = await this.link.ask<Page>({ kind: "read", what: { key: { key: this.source, after: Number.MAX_SAFE_INTEGER } } });
    return page.position;
  }

  /** An event that came over the present connection. */
  protected seen(event: Event): Event {
    if (event.position > (this.latest?.[0] ?? 0)) this.latest = markOf(event);
    return withNumbers(event, this.settings.numbers);
  }

  protected hello(): object | undefined {
    return undefined;
  }

  protected async greet(): Promise<void> {
    if (this.latest && !(await this.has(this.latest))) {
      this.settings.warn(`the bus at ${this.link.address} has another log than before`);
      [this.latest, this.replacements] = [undefined, this.replacements + 1];
    }
  }

  protected hear(frame: Frame): void {
    if (frame.kind === "resume") return this.resume();
    if (frame.kind === "closing") throw new Lost(frame.reason);
    if (frame.kind === "error") throw FINAL.includes(frame.code) ? refusal(frame) : new Lost(refusal(frame).message);
    this.settings.warn(`the bus has sent a frame of the kind ${frame.kind}, which this client does not expect; upgrade the client`);
  }

  protected lose(): void {
    this.resume();
  }

  private tooLate(awaited: string[]): Unanswered {
    const [{ link }, { timeoutMs }, more] = [this, this.settings, awaited.length - KEYS_NAMED_MAX];
    if (awaited.length === 0) return new Unanswered(`no response from the bus at ${link.address} in ${timeoutMs} ms: ${link.trouble}`);
    const keys = awaited.slice(0, KEYS_NAMED_MAX).join(", ") + (more > 0 ? ` and ${more} more` : "");
    const why = link.isUsable ? "repeat the request, or read fewer keys" : `no response from the bus at ${link.address}: ${link.trouble}`;
    return new Unanswered(`after ${timeoutMs} ms, ${this.source} still waits for the states of ${keys}; ${why}`);
  }

  private resume(): void {
    this.resumed.open();
    this.resumed = new Latch();
  }

  private async has(mark: Mark): Promise<boolean> {
    const [, version, , key] = mark;
    const found = (await this.link.ask<Page>({ kind: "read", what: { key: { key, after: version - 1 } } })).events?.[0];
    return found !== undefined && isDeepStrictEqual(markOf(found), mark);
  }

  private async get(target: string): Promise<unknown> {
    // The link knows which bus leads. If that has just become a standby, it must not answer from behind.
    const headers = { ...this.settings.headers, ...(this.latest && { "dacapo-min-position": this.latest[0] }) };
    const scheme = this.link.address.startsWith("https") ? "https" : "http";
    const options = { headers, ca: this.settings.ca, timeout: SILENCE_MAX_MS, agent: AGENTS[scheme] };
    const [status = 0, body = ""] = await new Promise<[number?, string?]>((resolve, reject) => {
      const request = { http, https }[scheme].get(this.link.address + target, options, (answer) => {
        text(answer).then((body) => resolve([answer.statusCode, body]), reject);
      });
      request.on("error", reject).on("timeout", () => request.destroy());
    }).catch((): [number?, string?] => []);
    if (status === 200) return parse(body, this.settings.numbers);
    if (status === 409) throw new LogReplaced();
    if (status >= 400 && status < 500 && status !== 429) throw problemOf(status, body);
    await sleep(100);
    throw new Lost();
  }
}

function problemOf(status: number, body: string): Refused {
  try {
    const problem = parse(body) as { type: string; detail: string; help: string };
    return new Refused(problem.type.replace(/.*:/, ""), `${problem.detail}; ${problem.help}`);
  } catch {
    return new Refused("unknown", `a query got ${status} from something that is no bus; let proxies pass on all of /v1`);
  }
}
