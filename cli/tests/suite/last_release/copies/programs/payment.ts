/** Charges a saved card at Stripe for each order. A charge of unknown effect is asked for again, and then handed to a person. */

import { type Call, type Outcome, type SchedulingStep, Service, effectOf } from "dacapo";

const { STRIPE, STRIPE_KEY } = process.env;
if (!STRIPE || !STRIPE_KEY) throw new Error("set STRIPE to the provider's address, and STRIPE_KEY to your secret key");
const CREDENTIALS = { Authorization: `Bearer ${STRIPE_KEY}` };

interface Intent { id?: string; status?: string }

interface Events {
  Ordered: { amount: number; currency: string; customer: string; payment_method: string };
  ChargeAnswered: Outcome<[form: Call["form"], round: number]>;
  Paid: string;
  Declined: null;
  NeedsReview: null;
}

const service = new Service<null, Events>("billing", () => null);
service.outside("stripe", STRIPE, { headers: CREDENTIALS, keyLifetimeMs: 86_400_000 });

function charge(step: SchedulingStep<null, Events>, key: string, form: Call["form"], round: number) {
  step.call("stripe", key, { path: "/v1/payment_intents", form, answer: "ChargeAnswered", idempotencyKey: key, about: [form, round] });
}

service.on("Ordered", ({ key, data }, step) => charge(step, key, { ...data, confirm: true, off_session: true, metadata: { order: key } }, 1));

service.on("ChargeAnswered", ({ key, data }, step) => {
  const effect = effectOf(data);
  let intent: Intent = {};
  try {
    if (effect === "done") intent = JSON.parse(data.body ?? "") as Intent;
  } catch {
    // The body is broken, or forgotten.
  }
  const [form, round = 3] = data.about ?? [];
  if (intent.status === "succeeded" && intent.id) step.emit("Paid", key, intent.id);
  else if (effect === "refused" && data.status === 402) step.emit("Declined", key, null);
  else if (effect !== "refused" && !intent.status && round < 3) charge(step, key, form, round + 1);
  else step.emit("NeedsReview", key, null);
});

await service.run();
