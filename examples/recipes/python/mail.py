"""Sends each new user at most one mail, through a provider's HTTP relay that has no idempotency keys."""

import asyncio
import os

from dacapo import Event, Outcome, Service, Step

RELAY = os.environ["MAIL_RELAY"]
CREDENTIALS = {"Authorization": f"Bearer {os.environ['MAIL_TOKEN']}"}
# A 2xx only says that the relay has accepted the mail. It may still bounce.
ENDINGS = {"done": "MailSent", "refused": "MailRefused", "unknown": "MailInDoubt"}

# It joins a log whose users have been welcomed already. In a new application, leave the start out.
service = Service("mails", lambda: None, start="now", health_at=f"127.0.0.1:{os.environ.get('PORT', '8080')}")
service.personal("Registered", ["email"])
service.outside("relay", RELAY, headers=CREDENTIALS, key_lifetime=0)


@service.on("Registered")
def welcome(event: Event, step: Step[None]) -> None:
    if event.attributes.get("forgotten"):
        return
    mail = {"to": event.data["email"], "template": "welcome"}
    step.call("relay", event.key, "/messages", json=mail, answer="MailAnswered")


@service.on("MailAnswered")
def answered(event: Event, step: Step[None]) -> None:
    step.emit(ENDINGS[Outcome.of(event).effect], event.key)


asyncio.run(service.run())
