"""A job that a worker has claimed is never taken again, so it stays `running` for ever if the worker dies."""

import sys

from postgres import transaction
from serving import FIXED, Request, Response, repeat, reply, route, serve

ABANDONED = "or state = 'running' and started_at < now() - interval '10 seconds'" if FIXED else ""
CLAIM = f"""
    update reports set state = 'running', started_at = now()
    where id = (select id from reports where state = 'queued' {ABANDONED} order by id limit 1 for update skip locked)
    returning id, month
"""


def work() -> None:
    with transaction() as db:
        job = db.first(CLAIM)
    if job:
        with transaction() as db:
            rows = db.run("select region, sum(cents) from sales where month = %s group by 1 order by 1", job["month"])
            csv = "".join(f"{row['region']},{row['sum']}\n" for row in rows)
            db.run("update reports set state = 'done', csv = %s where id = %s", csv, job["id"])


@route("POST /reports")
def order(request: Request) -> Response:
    month = request.json()["month"]
    with transaction() as db:
        db.run("insert into reports (month) values (%s) on conflict do nothing", month)
        return reply(db.first("select id from reports where month = %s", month), 202)


@route("GET /reports/*")
def show(_: Request, number: str) -> Response:
    with transaction() as db:
        report = db.first("select id, month, state from reports where id::text = %s", number)
    return reply(report) if report else reply({"error": "no such report"}, 404)


@route("GET /reports/*/download")
def download(_: Request, number: str) -> Response:
    with transaction() as db:
        report = db.first("select csv from reports where id::text = %s and state = 'done'", number)
    return (200, {"Content-Type": "text/csv"}, report["csv"]) if report else reply({"error": "not ready"}, 404)


if sys.argv[1:] == ["worker"]:
    repeat(work, 1)
else:
    serve()
