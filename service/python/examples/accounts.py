"""The bank's accounts service, beside Starlette, on which FastAPI is built. With UNGUARDED=1 it has a mistake."""

import contextlib
import os
from collections.abc import AsyncIterator
from dataclasses import dataclass, replace
from typing import Any

import uvicorn
from starlette.applications import Starlette
from starlette.exceptions import HTTPException
from starlette.requests import Request
from starlette.responses import JSONResponse
from starlette.routing import Route

from dacapo import Declined, Event, Service, Step, Unanswered

PENCE_MAX = 10**15


@dataclass(frozen=True)
class Account:
    owner: str
    name: str
    balance: int = 0
    entries: tuple[dict[str, Any], ...] = ()
    entries_before: int = 0


# The key of a request to open an account, or of a decided transfer, has the state True.
State = Account | bool
service = Service[State]("accounts", lambda: False)


@service.fold("AccountCreationRequest", "AcceptedTransaction", "RejectedTransaction")
def happened(_: State, __: Event) -> State:
    return True


@service.fold("AccountCreated")
def created(state: State, event: Event) -> State:
    return state or Account(event.data["user"], event.data["name"])


@service.fold("ConfirmedDebit", "ConfirmedCredit")
def moved(account: State, event: Event) -> State:
    if not isinstance(account, Account):
        return account
    direction, sign = ("debit", -1) if event.type == "ConfirmedDebit" else ("credit", 1)
    balance = account.balance + sign * event.data["pence"]
    entry = {"direction": direction, "balance": balance} | {it: event.data[it] for it in ("why", "transaction", "pence") if it in event.data}
    entries_before = account.entries_before + (len(account.entries) == 20)
    return replace(account, balance=balance, entries=(*account.entries[-19:], entry), entries_before=entries_before)


async def read(step: Step[State], id: str) -> Account | None:
    state = await (service.state if os.environ.get("UNGUARDED") else step.state)(f"acc-{id}")
    return state if isinstance(state, Account) else None


@service.on("AccountCreationRequest")
async def open_account(request: Event, step: Step[State]) -> None:
    if not await step.state(key := f"acc-{request.data['account']}"):
        step.emit("AccountCreated", key, {field: request.data[field] for field in ("user", "account", "name")})


def objection(pence: int, sender: Account | None, recipient: Account | None, is_same: bool) -> tuple[str, str] | None:
    if pence < 1:
        return "no_money", f"{pence} pence move nothing"
    if is_same:
        return "self_transfer", "an account cannot pay itself"
    if not sender:
        return "unknown_sender", "there is no such account to pay from"
    if not recipient:
        return "unknown_recipient", "there is no such account to pay to"
    if sender.balance < pence:
        return "insufficient_funds", f"the account holds {sender.balance} pence, and {pence} are needed"
    if recipient.balance + pence > PENCE_MAX:
        return "balance_too_large", "the recipient cannot hold so much"
    return None


@service.on("PendingTransaction")
async def transfer(order: Event, step: Step[State]) -> None:
    if await step.state(order.key):
        return
    sender, recipient, pence = order.data["from"], order.data["to"], order.data["pence"]
    if why := objection(pence, await read(step, sender), await read(step, recipient), sender == recipient):
        return step.emit("RejectedTransaction", order.key, {"reason": why[0], "message": why[1]})
    move = {"transaction": order.key.removeprefix("trans-"), "why": "transfer", "pence": pence}
    step.emit("AcceptedTransaction", order.key, {"from": sender, "to": recipient, "pence": pence})
    step.emit("ConfirmedDebit", f"acc-{sender}", move)
    step.emit("ConfirmedCredit", f"acc-{recipient}", move)


async def show(request: Request) -> JSONResponse:
    id = request.path_params["id"]
    if not isinstance(account := await service.state(f"acc-{id}"), Account):
        raise HTTPException(404, f"there is no account {id}")
    fields = ("balance", "entries", "entries_before") if request.url.path.endswith("/statement") else ("owner", "name", "balance")
    return JSONResponse({"account": id} | {field: getattr(account, field) for field in fields})


async def move(request: Request) -> JSONResponse:
    id, key, pence = request.path_params["id"], request.headers.get("Idempotency-Key"), None
    type, why, sign = ("ConfirmedCredit", "deposit", 1) if request.url.path.endswith("/deposit") else ("ConfirmedDebit", "withdrawal", -1)
    with contextlib.suppress(ValueError, TypeError, KeyError):
        pence = (await request.json())["pence"]
    if not isinstance(pence, int) or isinstance(pence, bool) or not 0 < pence <= PENCE_MAX:
        raise HTTPException(422, "send a whole number of pence of at least 1")

    async def decision(step: Step[State]) -> None:
        is_requested = await service.state(f"creation-{id}")
        if not (account := await read(step, id)):
            raise HTTPException(503, f"account {id} is being opened") if is_requested else Declined(f"there is no account {id}", status=404)
        if not 0 <= account.balance + sign * pence <= PENCE_MAX:
            raise Declined(f"account {id} holds {account.balance} pence")
        step.emit(type, f"acc-{id}", {"why": why, "pence": pence} | ({"request": key} if key else {}))

    await service.decide(decision, id=key)
    return await show(request)


async def refuse(_: Request, error: Exception) -> JSONResponse:
    return JSONResponse({"error": str(error)}, error.status if isinstance(error, Declined) else 503)


@contextlib.asynccontextmanager
async def lifespan(_: Starlette) -> AsyncIterator[None]:
    async with service:
        yield


app = Starlette(
    routes=[
        *(Route(f"/accounts/{{id}}{end}", show) for end in ("", "/statement")),
        *(Route(f"/accounts/{{id}}/{end}", move, methods=["POST"]) for end in ("deposit", "withdraw")),
    ],
    exception_handlers={Declined: refuse, Unanswered: refuse},
    lifespan=lifespan,
)

if __name__ == "__main__":
    uvicorn.run(app, host=os.environ.get("HOST", "0.0.0.0"), port=int(os.environ.get("PORT", "8080")), log_level="warning")
