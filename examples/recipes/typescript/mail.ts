/** Sends each new user at most one mail, through a provider's HTTP relay that has no idempotency keys. */

import { type Outcome, Service, effectOf } from "dacapo";

const { MAIL_RELAY: RELAY, MAIL_TOKEN, PORT = "8080" } = process.env;
if (!RELAY || !MAIL_TOKEN) throw new Error("set MAIL_RELAY to the relay's address, and MAIL_TOKEN to its token");
const CREDENTIALS = { Authorization: `Bearer ${MAIL_TOKEN}` };
// A 2xx only says that the relay has accepted the mail. It may still bounce.
const ENDINGS = { done: "MailSent", refused: "MailRefused", unknown: "MailInDoubt" } as const;

interface Events {
  Registered: { email: string };
  MailAnswered: Outcome;
  MailSent: null;
  MailRefused: null;
  MailInDoubt: null;
}

// It joins a log whose users have been welcomed already. In a new application, leave the start out.
const service = new Service<null, Events>("mails", () => null, { start: "now", healthAt: `127.0.0.1:${PORT}` });
service.personal("Registered", ["email"]);
service.outside("relay", RELAY, { headers: CREDENTIALS, keyLifetimeMs: 0 });

service.on("Registered", ({ key, data, attributes }, step) => {
  if (attributes?.forgotten) return;
  const mail = { to: data.email, template: "welcome" };
  step.call("relay", key, { path: "/messages", json: mail, answer: "MailAnswered" });
});

service.on("MailAnswered", ({ key, data }, step) => step.emit(ENDINGS[effectOf(data)], key, null));

await service.run();
