"""The kinds of bodies, as a client writes them and as the application reads them."""

import gzip
import json
from email import message_from_bytes
from typing import Any, NamedTuple
from urllib.parse import parse_qsl, urlencode

from form import FORM, Values

KIND = FORM["body"]
BOUNDARY = "----Boundary7MA4YWxk"
PICTURE = b"\x89PNG\r\n\x1a\n" + bytes(range(256))
JSON = {"Content-Type": "application/json"}


class Request(NamedTuple):
    method: str
    target: str
    headers: dict[str, str]
    body: bytes | None


def request_for(action: str, jar: object, values: Values) -> Request:
    method, target = FORM["routes"][action].format(id=jar).split()
    if KIND == "query" and values:
        return Request(method, f"{target}?{urlencode(values)}", {}, None)
    if method == "GET":
        return Request(method, target, {}, None)
    return Request(method, target, *encode(action, jar, values))


def encode(action: str, jar: object, values: Values) -> tuple[dict[str, str], bytes]:
    match KIND:
        case "json":
            return JSON, json.dumps(values).encode()
        case "gzip":
            return JSON | {"Content-Encoding": "gzip"}, gzip.compress(json.dumps(values).encode())
        case "form":
            return {"Content-Type": "application/x-www-form-urlencoded"}, urlencode(values).encode()
        case "multipart":
            parts = [part(f'name="{name}"', str(value).encode()) for name, value in values.items()]
            parts += [part('name="photo"; filename="jar.png"', PICTURE), f"--{BOUNDARY}--\r\n".encode()]
            return {"Content-Type": f"multipart/form-data; boundary={BOUNDARY}"}, b"".join(parts)
        case "msgpack":
            import msgpack

            return {"Content-Type": "application/msgpack"}, msgpack.packb(values)
        case "json-rpc":
            return JSON, json.dumps({"jsonrpc": "2.0", "id": 0, "method": action, "params": values | {"id": jar}}).encode()
        case "xml-rpc":
            import xmlrpc.client

            return {"Content-Type": "text/xml"}, xmlrpc.client.dumps((values | {"id": jar},), action).encode()
    raise ValueError(f"no such kind of body: {KIND}")


def part(disposition: str, content: bytes) -> bytes:
    return f"--{BOUNDARY}\r\nContent-Disposition: form-data; {disposition}\r\n\r\n".encode() + content + b"\r\n"


def decode(content_type: str, body: bytes) -> Any:
    """Returns the values of a body. Those of a remote call include its `action`."""
    match KIND:
        case "json":
            return json.loads(body)
        case "gzip":
            return json.loads(gzip.decompress(body))
        case "form":
            return dict(parse_qsl(body.decode()))
        case "multipart":
            _, *parts = message_from_bytes(f"Content-Type: {content_type}\r\n\r\n".encode() + body).walk()
            fields = {it.get_param("name", header="Content-Disposition"): it for it in parts}
            if fields.pop("photo").get_payload(decode=True) != PICTURE:
                raise ValueError("the photo is damaged")
            return {name: field.get_payload() for name, field in fields.items()}
        case "msgpack":
            import msgpack

            return msgpack.unpackb(body)
        case "json-rpc":
            call = json.loads(body)
            return call["params"] | {"action": call["method"]}
        case "xml-rpc":
            import xmlrpc.client

            (values,), action = xmlrpc.client.loads(body.decode())
            assert isinstance(values, dict)
            return values | {"action": action}
    raise ValueError(f"no such kind of body: {KIND}")


def render(result: Any) -> tuple[str, str]:
    """Returns the type and the text of a response."""
    if FORM["pages"]:
        import html

        lines = [f"{name}: {value}" for name, value in result.items()] if isinstance(result, dict) else result
        items = "".join(f"<li>{html.escape(line)}</li>" for line in lines)
        return "text/html", f"<!doctype html><title>Jars</title><ul>{items}</ul>"
    if KIND == "xml-rpc":
        import xmlrpc.client

        return "text/xml", xmlrpc.client.dumps((result,), methodresponse=True)
    if KIND == "json-rpc":
        result = {"jsonrpc": "2.0", "id": 0, "result": result}
    return "application/json", json.dumps(result)
