/** An instance with all that runs beside it: its couriers, its timers, its read models and its health check. */

import { Courier } from "./courier.js";
import { Decisions } from "./decisions.js";
import type { Definition } from "./definition.js";
import { Behind } from "./errors.js";
import { type Health, serve } from "./health.js";
import { Instance, type Options } from "./instance.js";
import type { Settings } from "./link.js";
import { Follower } from "./read-models.js";
import { Ticker } from "./timers.js";

export class Runner<State> extends Instance<State> {
  readonly decisions: Decisions<State> = new Decisions(this);
  private readonly stopped = new AbortController();
  private readonly tickers: Ticker<State>[] = [];
  private readonly followers = new Map<string, Follower<State>>();
  private couriers: Courier[] = [];
  private starting?: Promise<void>;
  private stopping?: Promise<void>;

  constructor(definition: Definition<State>, options: Options, settings: Settings, readonly healthAt?: string) {
    super(definition, options, settings);
  }

  health(): Health {
    const reason = [this, ...this.couriers, ...this.followers.values()].map((part) => part.trouble()).find(Boolean);
    const health = reason ? { isHealthy: false, reason } : { isHealthy: true };
    const failing = this.tickers.flatMap(({ name, trouble }) => (trouble === undefined ? [] : [[name, trouble] as const]));
    return failing.length > 0 ? { ...health, failingTimers: Object.fromEntries(failing) } : health;
  }

  override start(): Promise<void> {
    return (this.starting ??= this.startAll().catch(async (error: unknown) => {
      await this.stop();
      throw error;
    }));
  }

  override stop(): Promise<void> {
    for (const ticker of this.tickers) ticker.stop();
    return (this.stopping ??= this.stopAll());
  }

  async reached(readModel: string, position?: number, timeoutMs?: number): Promise<void> {
    if (position !== undefined && !(Number.isSafeInteger(position) && position >= 0)) {
      throw new TypeError(`${position} is no position; give that of a decision or a receipt`);
    }
    const follower = this.followers.get(readModel);
    if (!follower) throw new Behind(`the read model ${readModel} does not run; start its service`);
    await follower.reach(position, timeoutMs);
  }

  /** Waits until the instance or a courier has ended, and rejects with why. */
  async failure(): Promise<void> {
    await Promise.race([this, ...this.couriers].map(async ({ running, link }) => running?.then(() => link.usable())));
  }

  protected override async drained(): Promise<void> {
    await super.drained();
    await Promise.allSettled(this.decisions.open.values());
  }

  /** Each decision ends at its own timeout. */
  protected override async commitsAnswered(): Promise<void> {
    await Promise.allSettled([...this.decisions.open].filter(([call]) => call.mayBeInLog).map(([, ended]) => ended));
  }

  private async stopAll(): Promise<void> {
    this.awaitsCouriers = true;
    await Promise.all([super.stop(), ...this.couriers.map((it) => it.stop())]);
    this.awaitsCouriers = false;
    await Promise.all([...this.followers.values()].map((it) => it.stop()));
    this.stopped.abort();
  }

  private async startAll(): Promise<void> {
    this.couriers = [...this.definition.outsides].map(([name, it]) => new Courier(`${this.source}.${name}`, it, this.options, this.settings));
    for (const [name, spec] of this.definition.readModels) this.followers.set(name, new Follower(this, name, spec));
    for (const follower of this.followers.values()) follower.start();
    await Promise.all([super.start(), this.healthAt && serve(this.healthAt, () => this.health(), this.stopped.signal)]);
    await Promise.all(this.couriers.map((courier) => courier.start()));
    for (const [name, timer] of this.stopping ? [] : this.definition.timers) {
      const ticker = new Ticker(this.decisions, name, timer);
      this.tickers.push(ticker);
      void ticker.run();
    }
  }
}
