/**
 * The connections to one outside.
 *
 * A request that gets no response may have arrived, also on a kept connection. So it is never sent again here, and a connection
 * is used again only on request, and only where that is unlikely to put a call in doubt:
 *
 * - Its last response was read to the end, and nothing has come since.
 * - It has been idle only for a moment, since a gateway may drop it without a word.
 * - No kept connection has failed lately. Some servers close each connection without saying so.
 * - No new connection waits long for its first response. Some servers serve only a few at a time, and a kept one holds up the rest.
 */

import http from "node:http";
import https from "node:https";
import type { Socket } from "node:net";

const IDLE_MAX_MS = 200;
// A new connection that has no response after this time may be waiting behind a kept one.
const HELD_UP_AFTER_MS = 500;
// For so long after a kept connection has failed, each attempt gets a new one.
const DISTRUST_MS = 600_000;

/** There are at most as many as attempts were under way at once. */
export class Connections {
  private readonly keeping: http.Agent;
  private readonly single: http.Agent;
  private readonly idle = new WeakMap<Socket, { since: number; bytesRead: number }>();
  /** The requests on new connections that wait for their responses, and since when. The oldest is first. */
  private readonly unanswered = new Map<http.ClientRequest, number>();
  private distrustedUntil = -Infinity;

  constructor(isSecure: boolean, private readonly areKept: boolean, ca?: string | Buffer) {
    const make = (options: http.AgentOptions) => (isSecure ? new https.Agent({ ...options, ca }) : new http.Agent(options));
    [this.keeping, this.single] = [make({ keepAlive: true, timeout: IDLE_MAX_MS }), make({})];
    this.keeping.on("free", (socket: Socket) => {
      if (this.isAnyHeldUp()) socket.destroy();
      else this.idle.set(socket, { since: performance.now(), bytesRead: socket.bytesRead });
    });
  }

  /** The agent for a request that is made at once. */
  agent(): http.Agent {
    if (!this.areKept || performance.now() < this.distrustedUntil) return this.single;
    // The agent takes the latest one. Its own timers are late if a handler has blocked the loop.
    const next = Object.values(this.keeping.freeSockets)[0]?.at(-1);
    if (!next || this.mayReuse(next)) return this.keeping;
    next.destroy();
    return this.single;
  }

  noteRequest(request: http.ClientRequest): void {
    if (request.reusedSocket) return;
    this.unanswered.set(request, performance.now());
    const forget = () => this.unanswered.delete(request);
    request.once("response", forget).once("close", forget);
  }

  noteFailureOfKept(): void {
    this.distrustedUntil = performance.now() + DISTRUST_MS;
  }

  close(): void {
    this.keeping.destroy();
    this.single.destroy();
  }

  private isAnyHeldUp(): boolean {
    const [oldest = Infinity] = this.unanswered.values();
    return performance.now() >= oldest + HELD_UP_AFTER_MS;
  }

  private mayReuse(socket: Socket): boolean {
    const idle = this.idle.get(socket);
    return socket.writable && idle?.bytesRead === socket.bytesRead && performance.now() < idle.since + IDLE_MAX_MS;
  }
}
