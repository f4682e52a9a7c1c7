"""Writes the story into `recorded`, as one HAR file or as one for each request. The latter have different time zones."""

import json
from datetime import UTC, datetime, timedelta, timezone
from pathlib import Path

import bodies
from form import FORM, Values
from story import CHANGES, READS

BEGIN = datetime(2026, 1, 1, 12, tzinfo=UTC)


def entry(action: str, time: datetime) -> Values:
    sent = bodies.request_for(action, 1, CHANGES.get(action, {}))
    request: Values = {
        "method": sent.method,
        "url": f"http://localhost:8000{sent.target}",
        "httpVersion": "HTTP/1.1",
        "headers": [{"name": name, "value": value} for name, value in sent.headers.items()],
    }
    if sent.body:
        request["postData"] = {"mimeType": sent.headers["Content-Type"], "text": sent.body.decode()}
    content_type, text = bodies.render(READS.get(action, {"ok": True}))
    response = {
        "status": 200,
        "headers": [{"name": "Content-Type", "value": content_type}],
        "content": {"mimeType": content_type, "size": len(text), "text": text},
    }
    return {"startedDateTime": time.isoformat(), "time": 10, "request": request, "response": response}


def write(name: str, entries: list[Values]) -> None:
    Path("recorded").mkdir(exist_ok=True)
    Path(f"recorded/{name}.har").write_text(json.dumps({"log": {"version": "1.2", "entries": entries}}))


def main() -> None:
    times = {action: BEGIN + timedelta(seconds=number) for number, action in enumerate(CHANGES | READS)}
    if FORM["client"] == "har":
        write("all", [entry(action, time) for action, time in times.items()])
        return
    for hours, (action, time) in enumerate(times.items()):
        write(action, [entry(action, time.astimezone(timezone(timedelta(hours=-hours))))])


if __name__ == "__main__":
    main()
