/** Personal fields: declaring them, and hearing of forgettings. */

import { FORGOTTEN } from "./changes.js";
import type { Client } from "./client.js";
import type { Rule } from "./definition.js";
import { Lost, Refused } from "./errors.js";
import type { Event } from "./events.js";
import type { Page, Receipts } from "./frames.js";
import { digest } from "./ids.js";

const DECLARED = "$PersonalDeclared";
/** The attribute of a forgetting that lists the keys whose events it has changed. */
const KEYS = "dacapokeys";

export class Personal {
  /** What the log declares. */
  declared: Rule[] = [];
  /** The latest forgetting. */
  forgetting = { position: 0, time: 0 };
  /** Its keys; undefined if it may have changed any. */
  keys?: string[];
  /** Whether a former connection has told of it, and the present one has not. */
  isForgettingInDoubt = false;
  /** Of each declared type, the latest event that was seen with a value. */
  readonly samples = new Map<string, Pick<Event, "position" | "key" | "version">>();

  constructor(private readonly client: Client) {}

  /** Takes what the bus tells after `welcome`, and ahead of all events that follow a declaration or a forgetting. */
  isNewForgetting({ events = [] }: Page): boolean {
    const before = this.forgetting;
    const told = events.find(({ type }) => type === FORGOTTEN);
    const { position, time } = told ?? before;
    if (told) this.isForgettingInDoubt = false;
    const keys = told?.attributes?.[KEYS];
    this.keys = keys === undefined ? undefined : (JSON.parse(keys) as string[]);
    this.declared = events.filter(({ type }) => type === DECLARED).map(({ data }) => (data as { declared: Rule }).declared);
    this.forgetting = { position, time };
    return position !== before.position || time !== before.time;
  }

  note({ type, data, attributes, position, key, version }: Event): void {
    const hasValue = (field: string) => ((data as Record<string, unknown> | null)?.[field.split(".")[0] ?? field] ?? null) !== null;
    if (attributes?.forgotten || !this.declared.some((rule) => rule.type === type && rule.fields.some(hasValue))) return;
    if (position > (this.samples.get(type)?.position ?? 0)) this.samples.set(type, { position, key, version });
  }

  /** A restore can keep all events and still lose their values. No notice tells of that after a database's own restore. */
  async areValuesGone(): Promise<boolean> {
    for (const { key, version } of this.samples.values()) {
      const { events } = await this.client.link.ask<Page>({ kind: "read", what: { key: { key, after: version - 1 } } });
      if (events?.[0]?.attributes?.forgotten) return true;
    }
    return false;
  }

  lose(): void {
    this.declared = [];
    this.isForgettingInDoubt = this.forgetting.position > 0;
  }

  /** Without its declarations an instance must not work: its values would stay in the log for ever. */
  async declare(rule: Rule): Promise<void> {
    const [{ source, link }, data] = [this.client, { declared: rule }];
    const event = { id: `${source}-${digest(["declared", source, JSON.stringify(data)])}`, type: DECLARED, key: "$personal", data };
    const [receipt] = (await link.ask<Receipts>({ kind: "publish", events: [event] })).receipts;
    if (receipt?.status === "accepted" || receipt?.status === "duplicate" || this.covers(rule)) return;
    if (receipt?.status === "refused" && receipt.reason !== "forbidden") {
      throw new Refused(receipt.reason, `the personal fields of ${rule.type} cannot be declared: ${receipt.message}`);
    }
    const why = receipt?.status === "refused" ? receipt.message : "the bus is full";
    throw new Lost(`${source} waits until the personal fields of ${rule.type} are declared: ${why}`);
  }

  private covers({ type, about, fields }: Rule): boolean {
    return fields.every((field) => this.declared.some((it) => it.type === type && it.about === about && it.fields.includes(field)));
  }
}
