/** A connection to a bus that is made again whenever it is lost, and requests over it. */

import { setTimeout as sleep } from "node:timers/promises";
import { MessageChannel, type MessagePort, receiveMessageOnPort } from "node:worker_threads";

import { BusError, Busy, Lost, Refused, type Warn } from "./errors.js";
import { type Numbers, parse, stringify } from "./exact.js";
import { type Failure, type Frame, GIVE_BACK, MESSAGE_BYTES_MAX, NOTICE, PAUSES_GRANTED, type Token } from "./frames.js";
import type { End, FromSocket, Order, ToSocket } from "./socket.js";
import { Latch, Queue } from "./waiting.js";

const REDIRECTS_MAX = 4;
// The socket is told of taken messages in steps of this size, since each telling wakes its thread.
const TAKEN_TOLD_BYTES = 1 << 20;
const NO_TROUBLE = "it has not answered";

/** How a client reaches its buses. */
export interface Settings {
  addresses: string[];
  headers: Record<string, string>;
  ca?: string | Buffer;
  timeoutMs: number;
  numbers: Numbers;
  warn: Warn;
  /** For so long the event loop may be blocked. With it, the socket runs on another thread. */
  blockedMaxMs?: number;
}

/** `hello` is the first frame of each connection, and `greet` runs before others may use it. `hear` gets what answers no request. */
export interface Owner {
  hello(): object | undefined;
  greet(): Promise<void>;
  hear(frame: Frame): void;
  lose(): void;
}

class Redirected extends Lost {
  constructor(readonly to: string) {
    super(`it redirects to ${to}`);
  }
}

/** `http://host:port` or `https://host:port`, however an address is written. */
export function origin(address: string): string {
  const [, scheme = "http", host] = /^(?:(https?|wss?):\/\/)?([^/\s]+)(?:\/(?!\/).*)?$/.exec(address.trim()) ?? [];
  if (!host) throw new TypeError(`"${address}" is no address of a bus; use http://host:7171 or https://host:7171`);
  return new URL(`${scheme.replace("ws", "http")}://${host}`).origin;
}

export function refusal(error: Failure): Refused {
  return new Refused(error.code, `${error.message}; ${error.help}`);
}

export class Link {
  address: string;
  trouble = NO_TROUBLE;
  failure?: BusError;
  wasClosed = false;
  /** The end of the present connection is expected, and final. */
  isLeaving = false;
  /** That of the present connection. */
  port?: MessagePort;
  private readonly answers = new Map<number, Queue<Frame | undefined>>();
  private readonly closing = new AbortController();
  private numbers = 0;
  private failures = 0;
  /** Of the present connection's messages, and not yet told to its socket. */
  private bytesTaken = 0;
  private hasNoThread = false;
  private ready = new Latch();
  private receive?: (message: FromSocket) => void;
  private hangUp?: (why: Error) => void;

  constructor(private readonly settings: Settings, private readonly owner: Owner) {
    this.address = settings.addresses[0] as string;
  }

  get isUsable(): boolean {
    return this.ready.isOpen && !this.failure;
  }

  /** Keeps a connection until it is closed, or the bus refuses for good. */
  async run(): Promise<void> {
    const [{ addresses, warn }, told] = [this.settings, new Map<string, string>()];
    for (let [turn, redirects] = [0, 0]; !this.isLeaving; ) {
      const error = await this.connect(await this.opener());
      this.trouble = error.message;
      if (error instanceof BusError) {
        warn(`the bus at ${this.address} refuses: ${error.message}`);
        this.failure = error;
      }
      if (this.failure || this.isLeaving) break;
      if (error instanceof Redirected && redirects++ < REDIRECTS_MAX) {
        this.address = error.to;
        continue;
      }
      if (this.failures === 0 || told.get(this.address) !== this.trouble) warn(`no connection to the bus at ${this.address}: ${this.trouble}`);
      told.set(this.address, this.trouble);
      [this.address, redirects] = [addresses[++turn % addresses.length] as string, 0];
      // Several buses take over within a second, and a longer pause would outlast that.
      const pause = Math.min(20 * 2 ** this.failures++, addresses.length > 1 ? 200 : 2000) * (0.5 + Math.random() / 2);
      await sleep(pause, undefined, { signal: this.closing.signal }).catch(() => {});
    }
    this.wasClosed = !this.failure;
    this.failure ??= new BusError("this client is closed");
    this.ready.open();
  }

  close(): void {
    this.isLeaving = true;
    this.closing.abort();
    this.hangUp?.(new Lost("this client is closed"));
  }

  /** Waits for a connection. */
  async usable(): Promise<void> {
    while (!this.ready.isOpen) await this.ready.opened;
    if (this.failure) throw this.failure;
  }

  /** Hears what has arrived while the loop was blocked, such as a forgetting. */
  hearArrived(): void {
    for (let next; (next = this.port && receiveMessageOnPort(this.port)); ) this.receive?.(next.message as FromSocket);
  }

  /** Sends a frame if there is a connection. */
  send(frame: object): void {
    const text = stringify(frame);
    if (Buffer.byteLength(text) > MESSAGE_BYTES_MAX) {
      throw new Refused("too_large", "a message has more than 4 MiB; send fewer or smaller events at once");
    }
    this.port?.postMessage(text satisfies ToSocket);
  }

  /** Extends a delivery no more. */
  release(position: number, token: Token): void {
    this.port?.postMessage({ position, token } satisfies ToSocket);
  }

  /** Sends a request over the present connection. Returns its number, which is to be forgotten in the end, and its answers. */
  request<Answer>(frame: object): { number: number; next: () => Promise<Answer> } {
    if (!this.port) throw new Lost();
    const [number, answers] = [++this.numbers, new Queue<Frame | undefined>()];
    this.send({ ...frame, request: number });
    this.answers.set(number, answers);
    const next = async () => {
      const answer = await answers.take();
      if (!answer) throw new Lost();
      if (answer.kind !== "error") return answer as Answer;
      if (!["unavailable", "limit_reached"].includes(answer.code)) throw refusal(answer);
      await sleep(100);
      throw new Busy(refusal(answer).message);
    };
    return { number, next };
  }

  forget(number: number): void {
    this.answers.delete(number);
  }

  /** The one answer to a request. */
  async ask<Answer>(frame: object): Promise<Answer> {
    const { number, next } = this.request<Answer>(frame);
    return next().finally(() => this.forget(number));
  }

  private async opener(): Promise<(order: Order) => void> {
    if (this.settings.blockedMaxMs !== undefined && !this.hasNoThread) {
      try {
        const thread = await (await import("./socket-thread.js")).thread();
        return (order) => thread.postMessage(order, [order.port]);
      } catch (error) {
        this.hasNoThread = true;
        this.settings.warn("the socket has no thread, so a handler that blocks costs the connection; leave dacapo out of bundles", error);
      }
    }
    return (await import("./socket.js")).open;
  }

  /** One connection; returns why it has ended. */
  private connect(open: (order: Order) => void): Promise<Error> {
    if (this.isLeaving) return Promise.resolve(new Lost("this client is closed"));
    const [{ port1: port, port2 }, { headers, ca, blockedMaxMs = Infinity }] = [new MessageChannel(), this.settings];
    open({ port: port2, address: this.address, headers, ca, hello: JSON.stringify(this.owner.hello()), blockedMaxMs });
    return new Promise((resolve) => {
      const end = (why: Error) => {
        if (this.hangUp !== end) return;
        port.close();
        this.end();
        resolve(why);
      };
      this.hangUp = end;
      port.on("close", () => end(new Lost("the thread of its socket has ended")));
      this.receive = (message) => {
        try {
          if (this.hangUp !== end) return;
          if (message === true) this.begin(port).catch(end);
          else if (typeof message === "string") this.take(message, port);
          else end(this.explained(message));
        } catch (error) {
          end(error as Error);
        }
      };
      port.on("message", this.receive);
    });
  }

  private async begin(port: MessagePort): Promise<void> {
    this.port = port;
    await this.owner.greet();
    if (this.port !== port) return;
    if (this.failures > 0) this.settings.warn(`connected to the bus at ${this.address}`);
    [this.failures, this.trouble] = [0, NO_TROUBLE];
    this.ready.open();
  }

  private explained({ why, code = "", status = 0, location }: End): Error {
    if (/CERT|UNABLE_TO_VERIFY/.test(code)) return new Refused("untrusted", `${this.address}: ${why}; name its certificate in \`ca\``);
    if ([401, 403, 421].includes(status)) return new Refused("unauthorized", `${why}; check the token and the address`);
    const leader = status === 307 && location?.startsWith(this.address.startsWith("https") ? "https" : "http") && origin(location);
    return leader ? new Redirected(leader) : new Lost(why);
  }

  private take(message: string, port: MessagePort): void {
    if ((this.bytesTaken += message.length) >= TAKEN_TOLD_BYTES) {
      port.postMessage(this.bytesTaken satisfies ToSocket);
      this.bytesTaken = 0;
    }
    for (const frame of [parse(message, this.settings.numbers)].flat() as Frame[]) {
      if (frame.kind === "events") frame.messageBytes = message.length;
      this.hear(frame);
    }
  }

  private hear(frame: Frame): void {
    const request = ("request" in frame ? frame.request : undefined) ?? NOTICE;
    if (frame.kind === "pong") this.port?.postMessage(null satisfies ToSocket);
    else if ([NOTICE, PAUSES_GRANTED, GIVE_BACK].includes(request)) this.owner.hear(frame);
    // If nobody waits, whoever asked has given up.
    else this.answers.get(request)?.put(frame);
  }

  private end(): void {
    this.port = this.hangUp = undefined;
    this.bytesTaken = 0;
    if (this.ready.isOpen) this.ready = new Latch();
    for (const answers of this.answers.values()) answers.put(undefined);
    this.answers.clear();
    this.owner.lose();
  }
}
