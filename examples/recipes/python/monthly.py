"""Bills each subscriber once a month, on the day of their first bill, at nine in their time zone."""

import asyncio
import calendar
import itertools
from dataclasses import dataclass, replace
from datetime import date, datetime, time
from zoneinfo import ZoneInfo

from dacapo import Event, Service, Step


@dataclass(frozen=True)
class Plan:
    first: date
    zone: str


@dataclass(frozen=True)
class Subscriber:
    plan: Plan | None = None
    last_bill: date = date.min


def day_of(plan: Plan, months: int) -> date:
    """Returns the day so many months after the first. In a month that is too short, it is the last day."""
    years, month = divmod(plan.first.month - 1 + months, 12)
    year, month = plan.first.year + years, month + 1
    _, last_day = calendar.monthrange(year, month)
    return date(year, month, min(plan.first.day, last_day))


def next_day(plan: Plan, after: date) -> date:
    return next(day for months in itertools.count() if (day := day_of(plan, months)) > after)


def schedule(step: Step[Subscriber], key: str, plan: Plan, after: date) -> None:
    day = next_day(plan, after)
    step.schedule("MonthDue", key, day, at=datetime.combine(day, time(9), ZoneInfo(plan.zone)))


service = Service("billing", Subscriber)


@service.fold("Subscribed", "Billed", "Unsubscribed")
def planned(subscriber: Subscriber, event: Event) -> Subscriber:
    if event.type == "Subscribed":
        return replace(subscriber, plan=Plan(date.fromisoformat(event.data["first"]), event.data["zone"]))
    if event.type == "Billed":
        return replace(subscriber, last_bill=date.fromisoformat(event.data))
    return replace(subscriber, plan=None)


@service.on("Subscribed", "Unsubscribed")
async def changed(event: Event, step: Step[Subscriber]) -> None:
    subscriber = await step.state(event.key)
    if subscriber.plan:
        schedule(step, event.key, subscriber.plan, after=subscriber.last_bill)
    else:
        step.cancel(event.key, "MonthDue")


@service.on("MonthDue")
async def bill(event: Event, step: Step[Subscriber]) -> None:
    subscriber, day = await step.state(event.key), date.fromisoformat(event.data)
    if subscriber.plan and day == next_day(subscriber.plan, after=subscriber.last_bill):
        step.emit("Billed", event.key, day)
        schedule(step, event.key, subscriber.plan, after=day)


asyncio.run(service.run())
