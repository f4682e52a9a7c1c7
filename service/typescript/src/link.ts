/** One WebSocket to a bus, made again whenever it is lost. */

import { setTimeout as sleep } from "node:timers/promises";
import WebSocket from "ws";

import { BusError, Refused } from "./errors.js";
import { parse, stringify } from "./exact.js";
import type { Failure, Frame } from "./frames.js";
import { Latch, Queue } from "./waiting.js";

const MESSAGE_BYTES_MAX = 4 << 20;
const REDIRECTS_MAX = 4;
// A third of the shortest heartbeat deadline that a bus has by default.
const PING_EVERY_MS = 500;
// Only a person can help against these.
const FINAL = ["unauthorized", "forbidden", "types_differ", "superseded", "reserved", "malformed"];

/** The connection has ended before the answer came. */
export class Lost extends Error {}

class Redirected extends Lost {
  constructor(readonly to: string) {
    super(`it redirects to ${to}`);
  }
}

/** `greet` runs on each new connection before others may use it, `hear` gets what answers no request, and `lose` ends it. */
export interface Owner {
  greet(): Promise<void>;
  hear(frame: Frame): void;
  lose(): void;
  warn(text: string): void;
}

/** `http://host:port` or `https://host:port`, however an address is written. */
function origin(address: string): string {
  const [, scheme = "http", host] = /^(?:(https?|wss?):\/\/)?([^/\s]+)(?:\/(?!\/).*)?$/.exec(address.trim()) ?? [];
  if (!host) throw new TypeError(`"${address}" is no address of a bus; use http://host:7171 or https://host:7171`);
  return new URL(`${scheme.replace("ws", "http")}://${host}`).origin;
}

export function refusal(error: Failure): Refused {
  return new Refused(error.code, `${error.message}; ${error.help}`);
}

export class Link {
  address: string;
  readonly headers: Record<string, string>;
  silenceMaxMs = 5000;
  trouble = "it has not answered";
  failure?: BusError;
  /** The end of the present connection is expected, and final. */
  isLeaving = false;
  private readonly addresses: string[];
  private readonly answers = new Map<number, Queue<Frame | undefined>>();
  private readonly closing = new AbortController();
  private numbers = 0;
  private socket?: WebSocket;
  private isUsable = new Latch();

  constructor(addresses: string, token: string, readonly ca: string | Buffer | undefined, private readonly owner: Owner) {
    this.addresses = addresses.split(",").map(origin);
    this.address = this.addresses[0] as string;
    this.headers = token ? { authorization: `Bearer ${token}` } : {};
  }

  /** Keeps a connection until it is closed, or the bus refuses for good. */
  async run(): Promise<void> {
    let [turn, failures, redirects] = [0, 0, 0];
    while (!this.isLeaving) {
      const error = await this.connect();
      failures = this.isUsable.isOpen ? 0 : failures + 1;
      this.end();
      this.trouble = error.message;
      if (error instanceof BusError) {
        this.owner.warn(`the bus at ${this.address} refuses: ${error.message}`);
        this.failure = error;
        break;
      }
      if (error instanceof Redirected && redirects++ < REDIRECTS_MAX) {
        this.address = error.to;
        continue;
      }
      if (failures <= 1 && !this.isLeaving) this.owner.warn(`no connection to the bus at ${this.address}: ${this.trouble}`);
      [this.address, redirects] = [this.addresses[++turn % this.addresses.length] as string, 0];
      // Several buses take over within a second, and a longer pause would outlast that.
      const pause = Math.min(20 * 2 ** failures, this.addresses.length > 1 ? 200 : 2000) * (0.5 + Math.random() / 2);
      await sleep(pause, undefined, { signal: this.closing.signal }).catch(() => {});
    }
    this.failure ??= new BusError("this client is closed");
    this.isUsable.open();
  }

  close(): void {
    this.isLeaving = true;
    this.closing.abort();
    this.socket?.terminate();
  }

  /** One connection; returns why it has ended. */
  private connect(): Promise<Error> {
    const options = { headers: this.headers, ca: this.ca, maxPayload: MESSAGE_BYTES_MAX, perMessageDeflate: false, handshakeTimeout: 3000 };
    const socket = (this.socket = new WebSocket(`ws${this.address.slice(4)}/v1/bus`, "dacapo.v1+json", options));
    let [heard, isOver, pings] = [0, false, undefined as NodeJS.Timeout | undefined];
    return new Promise((resolve) => {
      const end = (why: Error) => {
        isOver = true;
        clearTimeout(pings);
        resolve(why);
        socket.terminate();
      };
      const ping = () => {
        if (performance.now() > heard + this.silenceMaxMs) return end(new Lost("it has fallen silent"));
        this.send({ kind: "ping", nonce: 0 });
        pings = setTimeout(ping, Math.min(PING_EVERY_MS, this.silenceMaxMs / 3));
      };
      socket.on("unexpected-response", (_, { statusCode, headers }) => end(this.answered(statusCode, headers.location)));
      socket.on("error", (error: NodeJS.ErrnoException) => {
        const isUntrusted = /CERT|UNABLE_TO_VERIFY/.test(error.code ?? "");
        end(isUntrusted ? new Refused("untrusted", `${this.address}: ${error.message}; name its certificate in \`ca\``) : error);
      });
      socket.on("close", () => end(new Lost("it has closed the connection")));
      socket.on("open", () => {
        heard = performance.now();
        ping();
        this.owner.greet().then(() => isOver || this.isUsable.open(), end);
      });
      socket.on("message", (message: Buffer) => {
        heard = performance.now();
        try {
          for (const frame of isOver ? [] : ([parse(message.toString())].flat() as Frame[])) this.hear(frame);
        } catch (error) {
          end(error as Error);
        }
      });
    });
  }

  private answered(status = 0, location?: string): Error {
    if ([401, 403, 421].includes(status)) return new Refused("unauthorized", `it answered ${status}; check the token and the address`);
    const leader = status === 307 && location?.startsWith(this.address.startsWith("https") ? "https" : "http") && origin(location);
    return leader ? new Redirected(leader) : new Lost(`it answered ${status}`);
  }

  private hear(frame: Frame): void {
    if ("request" in frame && frame.request !== undefined) return this.answers.get(frame.request)?.put(frame);
    if (frame.kind === "closing") throw new Lost(frame.reason);
    if (frame.kind !== "error" || frame.position !== undefined) return this.owner.hear(frame);
    throw FINAL.includes(frame.code) ? refusal(frame) : new Lost(refusal(frame).message);
  }

  private end(): void {
    this.socket = undefined;
    if (this.isUsable.isOpen) this.isUsable = new Latch();
    for (const answers of this.answers.values()) answers.put(undefined);
    this.answers.clear();
    this.owner.lose();
  }

  /** Waits for a connection. */
  async usable(): Promise<void> {
    while (!this.isUsable.isOpen) await this.isUsable.opened;
    if (this.failure) throw this.failure;
  }

  /** Sends a frame if there is a connection. */
  send(frame: object): void {
    const text = stringify(frame);
    if (Buffer.byteLength(text) > MESSAGE_BYTES_MAX) {
      throw new Refused("too_large", "a message has more than 4 MiB; send fewer or smaller events at once");
    }
    if (this.socket?.readyState === WebSocket.OPEN) this.socket.send(text);
  }

  /** Sends a request over the present connection. Returns its number, which is to be forgotten in the end, and its answers. */
  request<Answer>(frame: object): { number: number; next: () => Promise<Answer> } {
    if (!this.socket || this.socket.readyState === WebSocket.CONNECTING) throw new Lost();
    const [number, answers] = [++this.numbers, new Queue<Frame | undefined>()];
    this.send({ ...frame, request: number });
    this.answers.set(number, answers);
    const next = async () => {
      const answer = await answers.take();
      if (answer?.kind === "error" && !["unavailable", "limit_reached"].includes(answer.code)) throw refusal(answer);
      if (answer?.kind === "error") await sleep(100);
      if (!answer || answer.kind === "error") throw new Lost();
      return answer as Answer;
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
}
