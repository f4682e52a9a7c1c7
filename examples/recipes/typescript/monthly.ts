/** Bills each subscriber once a month, on the day of their first bill, at nine in their time zone. */

import { type SchedulingStep, Service } from "dacapo";

/** Days are texts such as `2027-01-31`. */
interface Plan { first: string; zone: string }

/** `lastBill` is empty before the first. */
interface Subscriber { plan: Plan | null; lastBill: string }

interface Events {
  Subscribed: Plan;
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

function nextDay(plan: Plan, after: string): string {
  let months = 0;
  while (dayOf(plan, months) <= after) months += 1;
  return dayOf(plan, months);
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

function schedule(step: SchedulingStep<Subscriber, Events>, key: string, plan: Plan, after: string): void {
  const day = nextDay(plan, after);
  step.schedule("MonthDue", key, day, { at: atNine(day, plan.zone) });
}

const service = new Service<Subscriber, Events>("billing", () => ({ plan: null, lastBill: "" }));
service.fold("Subscribed", (subscriber, { data }) => ({ ...subscriber, plan: data }));
service.fold("Billed", (subscriber, { data }) => ({ ...subscriber, lastBill: data }));
service.fold("Unsubscribed", (subscriber) => ({ ...subscriber, plan: null }));

service.on(["Subscribed", "Unsubscribed"], async ({ key }, step) => {
  const { plan, lastBill } = await step.state(key);
  if (plan) schedule(step, key, plan, lastBill);
  else step.cancel(key, "MonthDue");
});

service.on("MonthDue", async ({ key, data: day }, step) => {
  const { plan, lastBill } = await step.state(key);
  if (plan && day === nextDay(plan, lastBill)) {
    step.emit("Billed", key, day);
    schedule(step, key, plan, day);
  }
});

await service.run();
