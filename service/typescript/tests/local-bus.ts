/** A real bus for the tests of one file. `DACAPO` names the binary. */

import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";

/** `folder` goes with the bus, and tests may put their files there. */
export async function startBus(): Promise<{ address: string; folder: string; stop: () => Promise<void> }> {
  const folder = mkdtempDisposableSync(join(tmpdir(), "bus-"));
  const options = ["--json", "--db", join(folder.path, "bus.db"), "--listen", "127.0.0.1:0"];
  const bus = spawn(process.env.DACAPO ?? "dacapo", ["serve", ...options], { stdio: ["ignore", "pipe", "ignore"] });
  const [listening] = (await once(createInterface(bus.stdout), "line")) as [string];
  const stop = async () => {
    bus.kill("SIGKILL");
    await once(bus, "exit");
    folder.remove();
  };
  return { address: (JSON.parse(listening) as { bus: string }).bus, folder: folder.path, stop };
}
