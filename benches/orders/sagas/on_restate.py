"""The saga on Restate, with a virtual object for each item."""

import asyncio
import os
from datetime import timedelta

import aiohttp
import hypercorn.asyncio
import restate

http: aiohttp.ClientSession
stock, orders = restate.VirtualObject("stock"), restate.Workflow("orders")


@stock.handler()
async def reserve(ctx: restate.ObjectContext) -> bool:
    if left := await ctx.get("n"):
        ctx.set("n", left - 1)
    return bool(left)


@stock.handler()
async def add(ctx: restate.ObjectContext, n: int) -> int:
    ctx.set("n", left := (await ctx.get("n") or 0) + n)
    return left


async def post(id: str, path: str) -> bool:
    async with http.post(path, json={"order": id}, headers={"Idempotency-Key": path + id}) as response:
        if response.status != 402:
            response.raise_for_status()
        return response.ok


@orders.main()
async def run(ctx: restate.WorkflowContext, order: dict) -> str:
    if not await ctx.object_call(reserve, order["item"], None):
        return "sold out"
    if await ctx.run_typed("charge", post, id=ctx.key(), path="/charge"):
        first, _ = await restate.select(confirmed=ctx.promise("confirmed").value(), late=ctx.sleep(timedelta(seconds=order.get("wait", 900))))
        if first == "confirmed":
            await ctx.run_typed("ship", post, id=ctx.key(), path="/ship")
            return "shipped"
        await ctx.run_typed("refund", post, id=ctx.key(), path="/refund")
    ctx.object_send(add, order["item"], 1)
    return "cancelled"


@orders.handler()
async def confirm(ctx: restate.WorkflowSharedContext, _: dict) -> None:
    await ctx.promise("confirmed").resolve(True)


async def main() -> None:
    global http
    http = aiohttp.ClientSession(os.environ["PROVIDER"])
    config = hypercorn.Config.from_mapping(bind=f"127.0.0.1:{os.environ['PORT']}", h2_max_concurrent_streams=10**6, keep_alive_max_requests=10**9, keep_alive_timeout=10**6)
    await hypercorn.asyncio.serve(restate.app([stock, orders]), config)


asyncio.run(main())
