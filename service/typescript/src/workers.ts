/**
 * The workers of one program, each of which gives its service the same instance name: those of `node:cluster`, on which PM2's cluster
 * mode rests, and worker threads.
 *
 * They number themselves on their machine. So they do not shut each other out, while the bus still notices a second program of that name.
 */

import cluster from "node:cluster";
import { createHash } from "node:crypto";
import { readlinkSync } from "node:fs";
import net from "node:net";
import { isMainThread } from "node:worker_threads";

// A name has up to 64 bytes, and a character that is cut may grow by two.
const NAME_BYTES_MAX = 62;
// A bus takes fewer instances of one service.
const WORKERS_MAX = 1024;

export const IS_WORKER = cluster.isWorker || !isMainThread;

/** By the service and the chosen name. Each socket holds its number until this thread ends. */
const claims = new Map<string, { number: number; socket: net.BoundSocket }>();

/**
 * The first name that no other worker of the program has: `chosen`, then `chosen-worker-2`, and so on. The main thread takes part too,
 * since it may run the service beside its workers. A worker that replaces a dead one gets its name.
 * Nothing where workers cannot agree, as on other systems than Linux.
 */
export function claimName(service: string, chosen: string): string | undefined {
  const group = JSON.stringify([service, chosen]);
  const claim = claims.get(group) ?? (process.platform === "linux" ? claimNumber(group) : undefined);
  if (!claim) return undefined;
  claims.set(group, claim);
  if (claim.number === 1) return chosen;
  const suffix = `-worker-${claim.number}`;
  return Buffer.from(chosen).toString("utf8", 0, NAME_BYTES_MAX - suffix.length) + suffix;
}

/** An abstract socket is a lock that needs no file. Nothing can connect to one that does not listen. */
function claimNumber(group: string): { number: number; socket: net.BoundSocket } | undefined {
  for (let number = 1; number <= WORKERS_MAX; number++) {
    try {
      const path = `\0dacapo-${createHash("sha256").update(program() + group).digest("hex").slice(0, 32)}-${number}`;
      const socket = new net.BoundSocket({ path } as net.BoundSocketOptions);
      if ((socket.address() as unknown) === path) return { number, socket };
      // An early Node 26 knows no `path`, and has bound a port.
      socket.close();
      return undefined;
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") return undefined;
    }
  }
}

/** Containers that share their machine's network may have the same process ids. */
function program(): string {
  return `${readlinkSync("/proc/self/ns/pid")} ${cluster.isWorker ? process.ppid : process.pid}`;
}
