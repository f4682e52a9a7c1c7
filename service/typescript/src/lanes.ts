/** Open deliveries: those of a key are handled in order, and each is answered, or dropped because it is void. */

import type { Client } from "./client.js";
import { described } from "./errors.js";
import type { Event } from "./events.js";
import { type Ending, type Token, isSame } from "./frames.js";
import { CALL_REQUESTED } from "./ids.js";
import { refusal } from "./link.js";
import { reportFailure } from "./step-report.js";
import { Latch, Queue } from "./waiting.js";

export class Delivery {
  /** Nothing comes when it is dropped. */
  readonly answers = new Queue<Ending | undefined>();
  readonly dropped = new AbortController();
  isCompleted = false;

  /** `generation` is that of the states when it came. */
  constructor(readonly event: Event, readonly token: Token, readonly previous: number, readonly generation: number) {}

  frame(kind: string): object {
    return { kind, position: this.event.position, token: this.token };
  }
}

/** Gives a delivery back to the bus for a time. That is no failure, and its place is free meanwhile. */
export class Pause extends Error {
  constructor(readonly ms: number, reason: string, readonly isUntried: boolean) {
    super(reason);
  }
}

/** The open deliveries of a key, in order. */
interface Lane {
  readonly deliveries: Delivery[];
  readonly ended: Latch;
}

export class Lanes {
  private readonly lanes = new Map<string, Lane>();
  private readonly open = new Map<number, Delivery>();

  /** `handle` resolves when a delivery is completed. */
  constructor(private readonly client: Client, private readonly handle: (delivery: Delivery) => Promise<void>) {}

  take(delivery: Delivery): void {
    const { key, position } = delivery.event;
    // An event that comes again voids the deliveries that came after it before.
    this.drop(this.lanes.get(key)?.deliveries.find((other) => other.event.position >= position));
    this.open.set(position, delivery);
    const lane = this.lanes.get(key) ?? { deliveries: [], ended: new Latch() };
    this.lanes.set(key, lane);
    if (lane.deliveries.push(delivery) === 1) void this.work(key, lane);
  }

  /** Takes what the bus says of a delivery, which may have been dropped. */
  hear(frame: Ending): void {
    const delivery = this.open.get(frame.position ?? 0);
    if (!delivery || ("token" in frame && !isSame(frame.token, delivery.token))) {
      if (frame.kind === "error") this.client.settings.warn(`the bus refuses an answer to the delivery at ${frame.position}: ${refusal(frame).message}`);
    } else if (frame.kind !== "fenced") {
      delivery.isCompleted ||= frame.kind === "completed";
      delivery.answers.put(frame);
    } else if (!delivery.isCompleted) {
      // An `extend` that has crossed the completion is fenced, too. That says nothing of the deliveries behind it.
      this.drop(delivery);
    }
  }

  /** How often the bus has delivered an event that is open. */
  attempt({ position }: Event): number {
    return this.open.get(position)?.token.attempt ?? 1;
  }

  deliveryOf({ position }: Event): Delivery | undefined {
    return this.open.get(position);
  }

  dropAll(): void {
    for (const { deliveries } of this.lanes.values()) this.drop(deliveries[0]);
  }

  async drained(): Promise<void> {
    while (this.lanes.size > 0) await Promise.all([...this.lanes.values()].map((lane) => lane.ended.opened));
  }

  /** Forgets a delivery and those behind it, and tells its handler. */
  private drop(delivery?: Delivery): void {
    const lane = delivery && !delivery.dropped.signal.aborted && this.lanes.get(delivery.event.key);
    if (!lane) return;
    for (const { event, token, dropped, answers } of lane.deliveries.splice(lane.deliveries.indexOf(delivery))) {
      this.open.delete(event.position);
      this.client.link.release(event.position, token);
      dropped.abort();
      answers.put(undefined);
    }
    this.endIfEmpty(delivery.event.key, lane);
  }

  private endIfEmpty(key: string, lane: Lane): void {
    if (lane.deliveries.length > 0) return;
    this.lanes.delete(key);
    lane.ended.open();
  }

  private async work(key: string, lane: Lane): Promise<void> {
    for (let delivery = lane.deliveries[0]; delivery; delivery = lane.deliveries[0]) {
      try {
        await this.handle(delivery);
      } catch (error) {
        if (delivery.dropped.signal.aborted) return;
        if (error instanceof Pause) {
          this.client.link.send({ ...delivery.frame("nack"), reason: error.message, pause_ms: error.ms, untried: error.isUntried || undefined });
          // A courier gets no delivery behind this one.
          if (delivery.event.type.startsWith(CALL_REQUESTED)) return this.drop(delivery);
        } else {
          reportFailure(this.client.source, "delivery", delivery.event, error);
          this.client.link.send({ ...delivery.frame("nack"), reason: described(error) });
          this.client.settings.warn(`${this.client.source} cannot handle ${delivery.event.type} of ${key}`, error);
        }
        // Later deliveries of this key that are on their way are void too.
        await this.client.catchUp().catch(() => {});
        this.drop(delivery);
      }
      if (delivery.dropped.signal.aborted) return;
      lane.deliveries.shift();
      this.open.delete(delivery.event.position);
      this.endIfEmpty(key, lane);
    }
  }
}
