"""Bills each subscriber once a month, on the day of their first bill, at nine in their time zone."""

import asyncio
import calendar
from dataclasses import dataclass, replace
from datetime import date, datetime, time
from zoneinfo import ZoneInfo

from dacapo import Event, Service, Step


@dataclass(frozen=True)
class Plan:
    first: date
    zone: str
    billed: int = 0


def day_of(plan: Plan, months: int) -> date:
    """Returns the day so many months after the first. In a month that is too short, it is the last day."""
    years, month = divmod(plan.first.month - 1 + months, 12)
    year, month = plan.first.year + years, month + 1
    _, last_day = calendar.monthrange(year, month)
    return date(year, month, min(plan.first.day, last_day))


def schedule(step: Step[Plan | None], key: str, plan: Plan, months: int) -> None:
    day = day_of(plan, months)
    step.schedule("MonthDue", key, day, at=datetime.combine(day, time(9), ZoneInfo(plan.zone)))


service = Service[Plan | None]("billing", lambda: None, retry_parked=True)


@service.fold("Subscribed", "Billed", "Unsubscribed")
def planned(plan: Plan | None, event: Event) -> Plan | None:
    if event.type == "Subscribed":
        return Plan(date.fromisoformat(event.data["first"]), event.data["zone"])
    if event.type == "Billed" and plan:
        return replace(plan, billed=plan.billed + 1)
    return None


@service.on("Subscribed", "Unsubscribed")
async def changed(event: Event, step: Step[Plan | None]) -> None:
    if plan := await step.state(event.key):
        schedule(step, event.key, plan, plan.billed)
    else:
        step.cancel(event.key, "MonthDue")


@service.on("MonthDue")
async def bill(event: Event, step: Step[Plan | None]) -> None:
    plan = await step.state(event.key)
    if plan and event.data == day_of(plan, plan.billed).isoformat():
        step.emit("Billed", event.key, event.data)
        schedule(step, event.key, plan, plan.billed + 1)


asyncio.run(service.run())
