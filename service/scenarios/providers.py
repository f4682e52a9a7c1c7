"""What real providers do on the wire.

| a provider | such as |
|---|---|
| declines with a 200 | Adyen |
| takes forms with nested fields | Stripe |
| takes the idempotency key in another header | PayPal |
| gives an id only in a header of its response | SendGrid |
| cuts a TLS handshake off, or shows a certificate that is not trusted | a load balancer in front of any |
"""

import socket
import ssl
import subprocess
from collections.abc import Callable
from typing import Any
from urllib.parse import parse_qsl

from .calls import REQUESTED, outcomes
from .harness import rule, same
from .harness.puppet import Puppet
from .harness.web import Request, Server, reply
from .harness.world import World

BRACKETS = {"amount": "2000", "metadata[order]": "o 7", "items[0][price]": "p-1", "items[1][tax][0]": "t-1", "options[card][moto]": "true"}


def begin(world: World, answer: Callable[[Request], bytes], **settings: Any) -> tuple[Puppet, Server]:
    world.serve()
    outside = world.server(answer)
    return world.service(outside=outside.address, **settings), outside


def fields(request: Request) -> list[tuple[str, str]]:
    return sorted(parse_qsl(request.body.decode()))


@rule()
def a_decline_with_200_is_done_and_keeps_its_body(world: World) -> None:
    """A 2xx is `done`, also if its body declines. Give the handler that body, and do not ask again."""
    body = '{"resultCode":"Refused"}'
    _, outside = begin(world, lambda _: reply(200, body.encode()))
    outcomes(world, ["/payments"])
    same((world.events(1, type="Heard")[0]["data"], len(outside.requests)), ({"status": 200, "body": body, "effect": "done"}, 1))


@rule()
def nested_fields_of_a_form_get_brackets(world: World) -> None:
    """Send nested fields of a form in brackets, and leave out those that are null. A list of plain values at its top repeats its name."""
    _, outside = begin(world, lambda _: reply(200))
    form = {"amount": 2000, "metadata": {"order": "o 7", "note": None}, "items": [{"price": "p-1"}, {"tax": ["t-1"]}]}
    outcomes(world, ["/"], form=form | {"options": {"card": {"moto": True}}, "expand[]": ["customer", "invoice"]})
    same(fields(outside.requests[0]), sorted([*BRACKETS.items(), ("expand[]", "customer"), ("expand[]", "invoice")]))


@rule()
def names_with_brackets_are_sent_as_they_are(world: World) -> None:
    """Send names with brackets as they are."""
    _, outside = begin(world, lambda _: reply(200))
    outcomes(world, ["/flat"], form=BRACKETS)
    same(fields(outside.requests[0]), sorted(BRACKETS.items()))


@rule()
def the_key_goes_into_the_header_that_the_service_names(world: World) -> None:
    """If the service names a header for the key, send the key of every attempt only there. Write its name into each call, as
    `dacapokeyheader`."""
    _, outside = begin(world, lambda request: reply(201) if request.earlier else b"", key_header="PayPal-Request-Id")
    outcomes(world, ["/orders"], idempotency_key="order-7", headers={"paypal-request-id": "other"})
    same([(it.headers.get_all("paypal-request-id"), it.headers["idempotency-key"]) for it in outside.requests], [(["order-7"], None)] * 2)
    same(world.events(type=REQUESTED)[0]["attributes"]["dacapokeyheader"], "paypal-request-id")


@rule()
def an_outcome_keeps_only_the_named_headers_of_its_response(world: World) -> None:
    """Keep the named headers of the final response in `headers`, in lower case, and no others. Join repeated ones by commas. Leave out
    one of over 2,048 characters, with a warning."""

    def answer(request: Request) -> bytes:
        if request.path == "/sent" and request.earlier:
            return reply(202, X_Message_Id="m-7", set_cookie="secret", link="a", Link="b")
        if request.path == "/refused":
            return reply(400, x_message_id="m-8", link="x" * 2049)
        return reply(202) if request.path == "/bare" else reply(503, x_message_id="failed", location="/status")

    service, _ = begin(world, answer, response_headers=["X-Message-Id", "Link", "Location"])
    found = outcomes(world, ["/sent", "/refused", "/bare"]) | outcomes(world, ["/down"], deadline=0)
    same([it.get("headers") for it in found.values()], [{"x-message-id": "m-7", "link": "a, b"}, {"x-message-id": "m-8"}, None, None])
    service.logs("the header link of a response is not kept")
    assert "secret" not in str(world.events())


def certified(world: World, name: str) -> ssl.SSLContext:
    """The context of a server whose certificate is signed by the authority in NAME.pem."""
    new = "openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes"
    authority = f"-subj /CN={name} -keyout {name}.key -out {name}.pem -addext keyUsage=keyCertSign"
    own = f"-subj /CN=mail -keyout own.key -out own.pem -CA {name}.pem -CAkey {name}.key -addext basicConstraints=CA:FALSE"
    for words in (authority, f"{own} -addext subjectAltName=IP:127.0.0.1"):
        subprocess.run(f"{new} {words}".split(), cwd=world.folder, check=True, capture_output=True)
    context = ssl.SSLContext(ssl.PROTOCOL_TLS_SERVER)
    context.load_cert_chain(world.folder / "own.pem", world.folder / "own.key")
    return context


@rule()
def nothing_has_left_after_a_failed_handshake(world: World) -> None:
    """After a TLS handshake that is cut off, or whose certificate is not trusted, nothing has left. Retry the call, also with a key
    lifetime of 0, and add no doubt."""
    trusted = certified(world, "trusted")
    handshakes = [None, certified(world, "other")]

    def shake_hands(connection: socket.socket) -> socket.socket:
        if context := handshakes.pop(0) if handshakes else trusted:
            return context.wrap_socket(connection, server_side=True)
        with connection:
            connection.recv(4096)
        raise OSError("the handshake is cut off")

    world.serve()
    outside = world.server(lambda _: reply(400))
    outside.accepted = shake_hands
    world.service(outside=outside.address.replace("http:", "https:"), outside_ca=str(world.folder / "trusted.pem"), key_lifetime=0)
    same((outcomes(world, ["/mails"])["/mails"], len(outside.requests), handshakes), ({"status": 400, "body": ""}, 1, []))
