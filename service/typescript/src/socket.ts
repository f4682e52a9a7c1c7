/** One WebSocket, which pings and extends deliveries by itself. It speaks with its link through a port, on any thread. */

import type { Duplex } from "node:stream";
import { setImmediate } from "node:timers";
import type { MessagePort } from "node:worker_threads";

// The order of these two counts.
import { takeBack } from "./lend-require.js";
import WebSocket from "ws";

import { type Frame, MESSAGE_BYTES_MAX, SILENCE_MAX_MS, type Token, isSame } from "./frames.js";

takeBack();

// Until a `welcome` tells the heartbeat deadline: a third of the shortest that a bus has by default.
const PING_EVERY_MS = 500;
// However long the deadline is, since a gateway may drop an idle connection.
const PING_EVERY_MAX_MS = 1_500;
// Timers may be early by their resolution, and a shorter wait would then repeat.
const WAIT_MIN_MS = 10;
// The socket is not read while so much waits for the link. Open deliveries and reads seldom reach it, so a handler may still block.
const INBOX_BYTES_MAX = 64 << 20;

export interface Order {
  port: MessagePort;
  address: string;
  headers: Record<string, string>;
  ca?: string | Uint8Array | (string | Uint8Array)[];
  /** The first frame, if it is an instance. */
  hello?: string;
  /** A link that says nothing for so long hangs, and loses its connection. */
  blockedMaxMs: number;
}

export interface End {
  why: string;
  code?: string;
  status?: number;
  location?: string;
}

/**
 * A message for the bus, a delivery that is to be extended no more, how many bytes the link has taken, or only a sign of life.
 * Closing the port ends the socket.
 */
export type ToSocket = string | { position: number; token: Token } | number | null;

/** That it is open, a message of the bus, or its end. */
export type FromSocket = true | string | End;

export function open({ port, address, headers, ca, hello, blockedMaxMs }: Order): void {
  try {
    const options = { headers, maxPayload: MESSAGE_BYTES_MAX, perMessageDeflate: false, handshakeTimeout: 3000 };
    const trusted = ca && [ca].flat().map((it) => Buffer.from(it));
    new Socket(new WebSocket(`ws${address.slice(4)}/v1/bus`, "dacapo.v1+json", { ...options, ca: trusted }), port, blockedMaxMs).listen(hello);
  } catch (error) {
    port.postMessage({ why: String(error) } satisfies FromSocket);
  }
}

class Socket {
  /** The tokens of open deliveries, by their positions. */
  private readonly open = new Map<number, Token>();
  private silenceMaxMs = SILENCE_MAX_MS;
  private pingEveryMs = PING_EVERY_MS;
  // When the bus and the link last gave a sign of life.
  private heard = 0;
  private pulse = 0;
  private inboxBytes = 0;
  private stream?: Duplex;
  private pinging?: NodeJS.Timeout;
  private extending?: NodeJS.Timeout;

  constructor(private readonly socket: WebSocket, private readonly port: MessagePort, private readonly blockedMaxMs: number) {}

  listen(hello?: string): void {
    const { socket, port } = this;
    port.on("message", (message: ToSocket) => this.obey(message)).on("close", () => this.end({ why: "this client is closed" }));
    socket.on("unexpected-response", (_, { statusCode: status, headers: { location } }) => this.end({ why: `it answered ${status}`, status, location }));
    socket.on("error", ({ message, code }: NodeJS.ErrnoException) => this.end({ why: message || String(code), code }));
    socket.on("close", () => this.end({ why: "it has closed the connection" }));
    socket.on("message", (message: Buffer) => this.hear(message.toString()));
    socket.on("upgrade", (response) => (this.stream = response.socket));
    socket.on("open", () => {
      this.heard = this.pulse = performance.now();
      port.postMessage(true satisfies FromSocket);
      if (hello) socket.send(hello);
      this.ping();
    });
  }

  private obey(message: ToSocket): void {
    this.pulse = performance.now();
    if (typeof message === "string") this.send(message);
    else if (typeof message === "number") this.countInbox(-message);
    else if (message && isSame(message.token, this.open.get(message.position))) this.open.delete(message.position);
  }

  /** The messages of one turn share a system call. They stay apart, since one that is malformed would fail the others. */
  private send(message: string): void {
    if (this.stream?.writableCorked === 0) {
      this.stream.cork();
      setImmediate(() => this.stream?.uncork());
    }
    this.socket.send(message);
  }

  private hear(text: string): void {
    this.heard = performance.now();
    this.port.postMessage(text satisfies FromSocket);
    this.countInbox(text.length);
    try {
      for (const frame of [JSON.parse(text) as Frame | Frame[]].flat()) this.note(frame);
    } catch (error) {
      this.end({ why: String(error) });
    }
  }

  private countInbox(bytes: number): void {
    this.inboxBytes += bytes;
    if (this.inboxBytes > INBOX_BYTES_MAX) this.socket.pause();
    else if (this.socket.isPaused) {
      // That silence was not the bus's.
      this.heard = performance.now();
      this.socket.resume();
    }
  }

  private note(frame: Frame): void {
    if (frame.kind === "deliver") this.open.set(frame.event.position, frame.token);
    if (frame.kind === "completed" || (frame.kind === "fenced" && isSame(frame.token, this.open.get(frame.position)))) this.open.delete(frame.position);
    if (frame.kind === "welcome") {
      const extend = (token: Token, position: number) => this.socket.send(JSON.stringify({ kind: "extend", position, token }));
      this.silenceMaxMs = frame.heartbeat_deadline_ms;
      this.pingEveryMs = Math.min(this.silenceMaxMs / 3, PING_EVERY_MAX_MS);
      this.extending ??= setInterval(() => this.open.forEach(extend), frame.delivery_deadline_ms / 3);
    }
  }

  private ping(): void {
    const late = performance.now() - this.silenceMaxMs;
    if (this.heard < late && !this.socket.isPaused) return this.end({ why: "it has fallen silent" });
    if (this.pulse + this.blockedMaxMs < late) return this.end({ why: `this program's event loop was blocked for more than ${this.blockedMaxMs} ms` });
    this.socket.send('{"kind":"ping","nonce":0}');
    // The last wait ends when the silence is too long.
    const leftMs = this.socket.isPaused ? Infinity : Math.max(this.heard - late, WAIT_MIN_MS);
    this.pinging = setTimeout(() => this.ping(), Math.min(this.pingEveryMs, leftMs));
  }

  private end(end: End): void {
    clearTimeout(this.pinging);
    clearInterval(this.extending);
    this.port.postMessage(end satisfies FromSocket);
    this.stream?.uncork();
    this.socket.terminate();
  }
}
