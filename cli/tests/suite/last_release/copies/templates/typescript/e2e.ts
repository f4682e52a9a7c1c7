/** A test of api.ts over HTTP. `dacapo sim --test` races and interrupts its requests, and compares the events that follow. */

import assert from "node:assert/strict";
import { test } from "node:test";

await test("the last item is ordered", async () => {
  const body = JSON.stringify({ shelf: "shelf-a", count: 1 });
  const headers = { "Content-Type": "application/json" };
  for (const path of ["/deliveries", "/orders"]) {
    const response = await fetch(`http://127.0.0.1:8080${path}`, { method: "POST", headers, body });
    assert.equal(response.status, 202);
  }
});
