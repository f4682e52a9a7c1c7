/** Whether an instance does its work, and an HTTP server that tells it, for a service that has none of its own. */

import { once } from "node:events";
import { createServer } from "node:http";
import { isMainThread } from "node:worker_threads";

export interface Health {
  readonly isHealthy: boolean;
  /** Why it is not. */
  readonly reason?: string;
  /** Why the latest tick of these timers has had no effect. That is no reason to restart an instance, so it stays healthy. */
  readonly failingTimers?: Readonly<Record<string, string>>;
}

/** Answers until the signal is aborted. */
export async function serve(address: string, health: () => Health, signal: AbortSignal): Promise<void> {
  const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
  if (!port || Number(port) > 65535) throw new TypeError(`"${address}" is no address to listen at; write one like 0.0.0.0:8080`);
  const server = createServer(({ url = "" }, response) => {
    const isAsked = /^\/(readyz|healthz|health_check)(\?|$)/.test(url);
    const [status, body] = isAsked ? responseOf(health()) : [404, { error: "there is no such route; ask /readyz" }];
    response.writeHead(status, { "content-type": "application/json", connection: "close" });
    response.end(JSON.stringify(body));
  });
  signal.addEventListener("abort", () => server.closeAllConnections());
  // Worker threads share the port, as the workers of a cluster do by themselves.
  const reusePort = !isMainThread && process.platform === "linux";
  await once(server.listen({ host: host || undefined, port: Number(port), reusePort, signal }), "listening", { signal });
}

export function responseOf({ reason, failingTimers: failing_timers }: Health): [status: number, body: object] {
  return reason ? [503, { error: reason, failing_timers }] : [200, { status: "ok", failing_timers }];
}
