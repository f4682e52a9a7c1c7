/**
 * Whether a call has its response already. In a log that was imported, calls have responses and no completions.
 *
 * A response follows its call on the same key. Where calls wait in line, each reads on from where the one before it has stopped.
 */

import type { Client } from "./client.js";
import type { CallEvent } from "./key-lifetime.js";

// Keys on which calls wait in line. Beyond so many, a call reads all responses behind it again.
const LINES_MAX = 16_384;

/** What was read behind the latest call of a key. */
interface Line {
  callId: string;
  callVersion: number;
  read: number;
  causes: Set<string | undefined>;
}

/** It holds for one connection, since the next may be to another log. */
export class Answered {
  private readonly lines = new Map<string, Line>();

  constructor(private readonly client: Client) {}

  async has(call: CallEvent, signal: AbortSignal): Promise<boolean> {
    const name = `${call.key}\n${call.data.answer}`;
    const line = this.take(name, call);
    for (let hasMore = true; hasMore && !line.causes.has(call.id); ) {
      hasMore = await this.client.repeated(() => this.readOn(call, line), signal);
    }
    if (line.callId !== call.id) line.causes.delete(line.callId);
    if (line.read > call.version) this.lines.set(name, { ...line, callId: call.id, callVersion: call.version });
    if (this.lines.size > LINES_MAX) this.lines.delete(this.lines.keys().next().value as string);
    return line.causes.has(call.id);
  }

  private take(name: string, { id, version }: CallEvent): Line {
    const kept = this.lines.get(name);
    this.lines.delete(name);
    if (kept && kept.callVersion <= version && version <= kept.read) return kept;
    return { callId: id, callVersion: version, read: version, causes: new Set() };
  }

  private async readOn(call: CallEvent, line: Line): Promise<boolean> {
    const { events, hasMore } = await this.client.page(call.key, line.read, [call.data.answer]);
    for (const { version, source, causation } of events) {
      line.read = version;
      if (source === this.client.source) line.causes.add(causation);
    }
    return hasMore;
  }
}
