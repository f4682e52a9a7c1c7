/** Bills each subscriber once a month, on the day of their first bill, at nine in their time zone. */

import { type SchedulingStep, Service } from "dacapo";

/** Days are texts such as `2027-01-31`. */
interface Plan { first: string; zone: string; billed: number }

interface Events {
  Subscribed: { first: string; zone: string };
  Unsubscribed: null;
  MonthDue: string;
  Billed: string;
}

/** Returns the day so many months after the first. In a month that is too short, it is the last day. */
function dayOf(plan: Plan, months: number): string {
  const first = new Date(plan.first);
  const [year, month] = [first.getUTCFullYear(), first.getUTCMonth() + months];
  const lastDay = new Date(Date.UTC(year, month + 1, 0)).getUTCDate();
  return new Date(Date.UTC(year, month, Math.min(first.getUTCDate(), lastDay))).toISOString().slice(0, 10);
}

/** Returns the zone's offset at that time, such as `+01:00`. */
function offsetAt(time: Date, timeZone: string): string {
  const text = new Intl.DateTimeFormat("en", { timeZone, timeZoneName: "longOffset" }).format(time);
  return /[+-]\d\d:\d\d$/.exec(text)?.[0] ?? "Z";
}

function atNine(day: string, zone: string): Date {
  const local = `${day}T09:00:00`;
  // The offset may change between nine in UTC and nine in the zone, so the first result is only a guess.
  const guess = new Date(local + offsetAt(new Date(`${local}Z`), zone));
  return new Date(local + offsetAt(guess, zone));
}

function schedule(step: SchedulingStep<Plan | null, Events>, key: string, plan: Plan, months: number): void {
  const day = dayOf(plan, months);
  step.schedule("MonthDue", key, day, { at: atNine(day, plan.zone) });
}

const service = new Service<Plan | null, Events>("billing", () => null, { retryParked: true });
service.fold("Subscribed", (_, { data }) => ({ first: data.first, zone: data.zone, billed: 0 }));
service.fold("Billed", (plan) => plan && { ...plan, billed: plan.billed + 1 });
service.fold("Unsubscribed", () => null);

service.on(["Subscribed", "Unsubscribed"], async ({ key }, step) => {
  const plan = await step.state(key);
  if (plan) schedule(step, key, plan, plan.billed);
  else step.cancel(key, "MonthDue");
});

service.on("MonthDue", async ({ key, data: day }, step) => {
  const plan = await step.state(key);
  if (plan && day === dayOf(plan, plan.billed)) {
    step.emit("Billed", key, day);
    schedule(step, key, plan, plan.billed + 1);
  }
});

await service.run();
