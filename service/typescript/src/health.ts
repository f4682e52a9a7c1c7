/** Whether an instance does its work, and an HTTP server that tells it, for a service that has none of its own. */

import { once } from "node:events";
import { createServer } from "node:http";

export interface Health {
  readonly isHealthy: boolean;
  /** Why it is not. */
  readonly reason?: string;
}

/** Answers until the signal is aborted. */
export async function serve(address: string, health: () => Health, signal: AbortSignal): Promise<void> {
  const [, host, port] = /^\[?(.*?)\]?:(\d+)$/.exec(address) ?? [];
  if (!port || Number(port) > 65535) throw new TypeError(`"${address}" is no address to listen at; write one like 0.0.0.0:8080`);
  const server = createServer(({ url = "" }, response) => {
    const [status, error] = /^\/(healthz|health_check)(\?|$)/.test(url) ? [503, health().reason] : [404, "there is no such route; ask /healthz"];
    response.writeHead(error ? status : 200, { "content-type": "application/json", connection: "close" });
    response.end(JSON.stringify(error ? { error } : { status: "ok" }));
  });
  signal.addEventListener("abort", () => server.closeAllConnections());
  await once(server.listen({ host: host || undefined, port: Number(port), signal }), "listening", { signal });
}
