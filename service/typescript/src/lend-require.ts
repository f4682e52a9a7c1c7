/**
 * Lends `ws` a global `require` while it loads. It is a CommonJS package, and in a bundle of the format ESM it has none of its own.
 *
 * Import this module just before `ws`, and call `takeBack` at once. Modules load without a pause, so no other code sees the loan.
 */

import { createRequire } from "node:module";

const isLent = !("require" in globalThis);
// `ws` needs only Node's own modules, which are found from any path.
if (isLent) Reflect.set(globalThis, "require", createRequire(process.execPath));

export function takeBack(): void {
  if (isLent) Reflect.deleteProperty(globalThis, "require");
}
