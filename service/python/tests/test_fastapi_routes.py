"""A decision does what a route of FastAPI does, also if it runs again or is repeated. `DACAPO` names the binary."""

import asyncio
import gzip
import hashlib
import itertools
import json
import os
import subprocess
import tempfile
import unittest
import uuid
from collections.abc import AsyncIterator, Callable, Iterator
from typing import Annotated, Any, ClassVar
from unittest import mock
from urllib.request import urlopen

import httpx
import uvicorn
from fastapi import APIRouter, BackgroundTasks, Body, Depends, FastAPI, Form, Header, HTTPException, Query, Request, Response, UploadFile
from fastapi.responses import HTMLResponse, JSONResponse, PlainTextResponse, RedirectResponse, StreamingResponse
from fastapi.security import APIKeyCookie, APIKeyHeader, HTTPBearer
from fastapi.testclient import TestClient
from itsdangerous import TimestampSigner
from opentelemetry import trace
from pydantic import BaseModel, Field
from starlette.authentication import SimpleUser
from starlette.middleware.sessions import SessionMiddleware
from starlette.types import ASGIApp, Message, Receive, Scope, Send

from dacapo import Declined, Refused, Service, Step
from dacapo.fastapi import DecisionRoute, attach
from dacapo.fastapi_server import Server

DACAPO = os.environ.get("DACAPO", "dacapo")
JSON = {"Content-Type": "application/json"}
REPLAYED = "Idempotent-Replayed"


class Case(unittest.TestCase):
    """The tests of a class share a bus, and each has a service of its own."""

    address: ClassVar[str]

    @classmethod
    def setUpClass(cls) -> None:
        folder = cls.enterClassContext(tempfile.TemporaryDirectory())
        command = [DACAPO, "serve", "--json", "--db", f"{folder}/bus.db", "--listen", "127.0.0.1:0"]
        bus = cls.enterClassContext(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        cls.addClassCleanup(bus.kill)
        assert bus.stdout
        cls.address = json.loads(bus.stdout.readline())["bus"]

    def setUp(self) -> None:
        self.name = f"shop-{uuid.uuid4().hex}"
        self.app, self.service = FastAPI(), Service(self.name, int, self.address, timeout=60)
        self.service.fold("Counted")(lambda count, _: count + 1)
        self.runs = 0
        attach(self.app, self.service)

    def client(self) -> TestClient:
        return self.enterContext(TestClient(self.app, raise_server_exceptions=False, follow_redirects=False, headers={"Idempotency-Key": "k"}))

    def logged(self, type: str) -> list[Any]:
        with urlopen(f"{self.address}/v1/events?requests=true&type={type}") as response:
            return [event for event in json.load(response)["events"] if event["source"] == self.name]

    async def conflict_once(self, step: Step[int]) -> None:
        """Makes the first run lose against another writer."""
        self.runs += 1
        if not await step.state(self.name):
            event = {"id": self.name, "source": "rival", "type": "Counted", "key": self.name}
            await asyncio.to_thread(httpx.post, f"{self.address}/v1/events", json={"events": [event]}, timeout=60)

    def add_order(self, *dependencies: Callable[..., Any]) -> None:
        @self.app.post("/orders", dependencies=[Depends(it) for it in dependencies])
        async def order(step: Step[int]) -> str:
            step.emit("Placed", "order-1")
            return str(uuid.uuid4())


class Runs(Case):
    def test_each_run_gets_the_inputs_that_the_first_got(self) -> None:
        class Cart(BaseModel):
            id: uuid.UUID = Field(default_factory=uuid.uuid4)
            items: list[dict[str, int]]

        seen: list[str] = []

        async def fill_in(request: Request) -> None:
            (await request.json())["items"].append({"gift": 1})

        @self.app.post("/carts/{id}", dependencies=[Depends(fill_in)])
        async def order(step: Step[int], cart: Cart, tags: Annotated[list[str], Query()], request: Request) -> None:
            body = await request.json()
            seen.append(repr([cart, tags, body, request.cookies, request.path_params, getattr(request.state, "note", None)]))
            cart.items[0]["pence"] += 400
            for changed in (tags, body["items"], request.cookies, request.path_params):
                changed.clear()
            request.state.note = "seen"
            await self.conflict_once(step)
            step.emit("Placed", "order-1", cart.items)

        self.assertEqual(self.client().post("/carts/7?tags=a", json={"items": [{"pence": 1000}]}, headers={"Cookie": "a=b"}).status_code, 200)
        self.assertEqual(seen, seen[:1] * 2)
        self.assertEqual([it["data"] for it in self.logged("Placed")], [[{"pence": 1400}, {"gift": 1}]])

    def test_each_run_reads_uploads_from_the_start_although_others_have_closed_them(self) -> None:
        def checked(files: list[UploadFile]) -> list[UploadFile]:
            for upload in files:
                with upload.file as file:
                    file.read()
            return files

        @self.app.post("/lists")
        async def take(step: Step[int], files: Annotated[list[UploadFile], Depends(checked)]) -> list[int]:
            sizes = [len(await it.read()) for it in files]
            for upload in files:
                await upload.close()
            await self.conflict_once(step)
            return sizes

        response = self.client().post("/lists", files=[("files", b"abc"), ("files", b"x" * 2_000_000)])
        self.assertEqual((response.json(), self.runs), ([3, 2_000_000], 2))

    def test_only_the_committed_run_sets_status_headers_session_and_tasks(self) -> None:
        mails: list[str] = []

        def mailer(tasks: BackgroundTasks) -> Callable[[str], None]:
            tasks.add_task(mails.append, "dependency")
            return lambda text: tasks.add_task(mails.append, text)

        @self.app.post("/orders")
        async def order(step: Step[int], request: Request, response: Response, mail: Annotated[Callable[[str], None], Depends(mailer)]) -> None:
            await self.conflict_once(step)
            mail(f"run {self.runs}")
            response.headers.append("Run", str(self.runs))
            if self.runs == 1:
                response.status_code, request.session["discarded"] = 202, True

        self.app.add_middleware(SessionMiddleware, secret_key="test")
        client = self.client()
        for response in (client.post("/orders"), client.post("/orders")):
            self.assertEqual((response.status_code, response.headers["Run"], response.headers.get("Set-Cookie")), (200, "2", None))
        self.assertEqual(mails, ["dependency", "run 2"])

    def test_tasks_run_although_the_receipt_of_the_commit_is_lost(self) -> None:
        mails: list[str] = []
        self.add_order(self.mailing(mails))
        client, instance = self.client(), self.service._bus_client
        publish = instance.publish

        async def twice(*arguments: Any, **options: Any) -> Any:
            await publish(*arguments, **options)
            lost = instance.link.wire
            assert lost
            await lost.close()
            while instance.link.wire is lost:
                await asyncio.sleep(0.01)
            return await publish(*arguments, **options)

        with mock.patch.object(instance, "publish", twice):
            self.assertNotIn(REPLAYED, client.post("/orders").headers)
        self.assertEqual((mails, len(self.logged("Placed"))), (["mail"], 1))

    def mailing(self, mails: list[str]) -> Callable[..., None]:
        def add(tasks: BackgroundTasks) -> None:
            tasks.add_task(mails.append, "mail")

        return add


class Responses(Case):
    def test_a_decision_and_its_repeat_respond_as_a_plain_route(self) -> None:
        def with_status(response: Response) -> object:
            response.status_code, response.headers["Cache-Control"] = 402, "no-store"
            response.set_cookie("a", "1")
            return {"error": "é"}

        def common(response: Response) -> None:
            response.headers["Cache-Control"] = "private"
            response.set_cookie("b", "2")

        kinds: list[tuple[dict[str, Any], Callable[[Response], object]]] = [
            ({"dependencies": [Depends(common)]}, with_status),
            ({"status_code": 404}, lambda _: [1]),
            ({"status_code": 204}, lambda _: None),
            ({"response_class": RedirectResponse}, lambda _: "/orders/7"),
            ({"response_class": PlainTextResponse}, lambda _: "[accepted]"),
            ({}, lambda _: "<b>the default of the router</b>"),
            ({}, lambda _: Response(b"\xff\x00", 201, {"ETag": "x"}, "image/png")),
            ({}, lambda _: Response(b"{}")),
            ({}, lambda _: JSONResponse({"title": "no"}, 422, media_type="application/problem+json")),
        ]

        def add(path: str, options: dict[str, Any], respond: Callable[[Response], object]) -> None:
            def plain(response: Response) -> Any:
                return respond(response)

            def decided(step: Step[int], response: Response) -> Any:
                step.emit("Placed", "order-1")
                return respond(response)

            router = APIRouter(route_class=DecisionRoute)
            router.post(f"/plain{path}", response_model=None, **options)(plain)
            router.post(path, response_model=None, **options)(decided)
            self.app.include_router(router, default_response_class=JSONResponse if options else HTMLResponse)

        def shown(response: httpx.Response) -> object:
            # FastAPI names a type also for the body that a 204 lacks.
            ignored = ["dacapo-position", REPLAYED.lower(), *(["content-type"] if response.status_code == 204 else [])]
            headers = sorted(it for it in response.headers.multi_items() if it[0] not in ignored)
            return response.status_code, headers, response.content

        for n, kind in enumerate(kinds):
            add(f"/{n}", *kind)
        client = self.client()
        for n in range(len(kinds)):
            plain, first, repeat = (client.post(path, headers={"Idempotency-Key": str(n), "Cookie": ""}) for path in (f"/plain/{n}", f"/{n}", f"/{n}"))
            self.assertEqual([shown(first), shown(repeat)], [shown(plain)] * 2)
            self.assertEqual([it.headers.get(REPLAYED) for it in (first, repeat)], [None, "true"])
        self.assertEqual(len(self.logged("Placed")), len(kinds))

    def test_a_response_that_cannot_be_kept_has_no_effect(self) -> None:
        responses = [Response(status_code=503), Response(status_code=429), StreamingResponse(iter([b""])), Response(b"x" * 2_000_000), Response(b"\xff" * 900_000)]
        mails: list[str] = []

        @self.app.post("/orders/{n}")
        def order(step: Step[int], n: int, tasks: BackgroundTasks) -> Response:
            step.emit("Placed", "order-1")
            tasks.add_task(mails.append, "mail")
            return responses[n]

        client = self.client()
        self.assertEqual([client.post(f"/orders/{n}").status_code for n in range(len(responses))], [503, 429, 500, 500, 500])
        self.assertEqual((mails, self.logged("Placed,RequestAnswered")), ([], []))

    def test_a_route_that_cannot_be_a_decision_is_refused_at_the_start(self) -> None:
        async def generator(step: Step[int]) -> AsyncIterator[int]:
            yield 1

        def ordinary(step: Step[int]) -> None:
            pass

        self.assertRaisesRegex(TypeError, "is a generator", self.app.post("/a"), generator)
        self.assertRaisesRegex(TypeError, "StreamingResponse", self.app.post("/b", response_class=StreamingResponse), ordinary)
        self.assertRaisesRegex(TypeError, "route_class=DecisionRoute", APIRouter().post("/c"), ordinary)
        (router := APIRouter(route_class=DecisionRoute)).post("/d")(ordinary)
        self.app.include_router(router, default_response_class=StreamingResponse)
        self.assertRaisesRegex(TypeError, "StreamingResponse", self.client)

    def add_refusal(self, seen: list[type]) -> None:
        def transaction() -> Iterator[None]:
            try:
                yield
            except Exception as error:
                seen.append(type(error))
                raise

        @self.app.post("/orders", dependencies=[Depends(transaction)])
        def order(step: Step[int]) -> None:
            step.emit("Placed", "order-1")
            raise HTTPException(401, "who?", {"WWW-Authenticate": "Bearer"})

    def assert_refused_twice(self, body: object) -> None:
        client = self.client()
        for replayed in (None, "true"):
            response = client.post("/orders")
            self.assertEqual((response.status_code, response.json(), response.headers["WWW-Authenticate"]), (401, body, "Bearer"))
            self.assertEqual(response.headers.get(REPLAYED), replayed)
        self.assertEqual(self.logged("Placed"), [])

    def test_an_http_exception_keeps_its_headers(self) -> None:
        self.add_refusal([])
        self.assert_refused_twice({"error": "who?"})

    def test_an_http_exception_reaches_dependencies_and_the_handler_of_the_app(self) -> None:
        self.add_refusal(seen := list[type]())
        self.app.exception_handler(HTTPException)(lambda _, error: JSONResponse([error.detail], error.status_code, error.headers))
        self.assert_refused_twice(["who?"])
        self.assertEqual(seen, [HTTPException] * 2)

    def test_a_mounted_app_makes_decisions_under_its_prefix(self) -> None:
        router, version = APIRouter(route_class=DecisionRoute), FastAPI()

        @router.post("/orders")
        def order(step: Step[int]) -> None:
            raise Declined("closed")

        version.include_router(router, prefix="/shop")
        self.app.mount("/{tenant}/v1", version)
        client = self.client()
        self.assertEqual([client.post(f"/{tenant}/v1/shop/orders").status_code for tenant in "aab"], [409, 409, 422])
        self.assertEqual([it["data"]["request"]["route"] for it in self.logged("RequestAnswered")], ["/{tenant}/v1/shop/orders"])

    def test_events_continue_the_current_trace(self) -> None:
        async def traced() -> AsyncIterator[None]:
            with trace.use_span(trace.NonRecordingSpan(trace.SpanContext(7, 3, is_remote=False))):
                yield

        self.add_order(traced)
        self.client().post("/orders")
        self.assertEqual(self.logged("Placed")[0]["attributes"]["traceparent"], f"00-{7:032x}-{3:016x}-00")


class Repeats(Case):
    def outcomes(self, client: TestClient, *requests: dict[str, Any]) -> list[object]:
        """Sends these under one new key."""
        client.headers["Idempotency-Key"] = str(uuid.uuid4())
        responses = [client.post("/orders", **it) for it in requests]
        return ["repeat" if REPLAYED in it.headers else it.status_code for it in responses]

    def test_a_response_goes_only_to_the_same_credentials(self) -> None:
        def token(x_token: Annotated[str, Header()] = "") -> None:
            pass

        self.add_order(APIKeyHeader(name="Shop-Key", auto_error=False), APIKeyCookie(name="member", auto_error=False), token)
        client = self.client()
        for name in ("Authorization", "X-API-Key", "Shop-Key", "X-Token", "Cookie"):
            ann, bob = ({"headers": {name: it}} for it in ("ann", "bob"))
            self.assertEqual(self.outcomes(client, ann, bob, {}, ann), [200, 422, 422, "repeat"], name)
        bearers = ({"headers": {"Authorization": "Bearer ann", "Cookie": it}} for it in ("member=1; a=1", "member=1; a=2", "member=2; a=1"))
        self.assertEqual(self.outcomes(client, *bearers), [200, "repeat", 422])
        self.assertIn("check its outcome", client.post("/orders").text)
        self.assertEqual(len(self.logged("Placed")), 6)

    def test_a_code_for_one_use_may_change_in_a_retry(self) -> None:
        def codes(x_otp: str = Header(""), x_one_time_token: str = Header(""), x_auth_signature: str = Header(""), x_token: str = Header("")) -> None:
            pass

        self.add_order(codes)
        client, names = self.client(), ["X-OTP", "X-One-Time-Token", "X-Auth-Signature"]
        for login, changing in [({}, names), ({"Authorization": "Bearer ann"}, [*names, "X-Token"])]:
            self.assertEqual(self.outcomes(client, *({"headers": login | dict.fromkeys(changing, it)} for it in "12")), [200, "repeat"])

    def test_the_id_of_a_callers_request_is_no_key_to_its_response(self) -> None:
        def sign_in(request: Request, authorization: Annotated[str | None, Header()] = None) -> None:
            request.state.caller = authorization

        self.add_order(sign_in)
        client = self.client()
        # A text that can be read as JSON gives the record a `sent_hash`.
        for key, type in [("json", "application/json"), ("text", "text/plain")]:
            anns = {"Idempotency-Key": key, "Authorization": "ann"}
            strangers = {"Idempotency-Key": hashlib.sha256(f"ann\n{key}".encode()).hexdigest()[:32]}
            responses = [client.post("/orders", content="1", headers={"Content-Type": type, **it}) for it in (anns, strangers)]
            self.assertEqual([it.status_code for it in responses], [200, 422])
        self.assertIn("sent_hash", self.logged("RequestAnswered")[-1]["data"])

    def test_two_issuers_may_give_one_id_to_different_users(self) -> None:
        def sign_in(request: Request, authorization: Annotated[str, Header()]) -> None:
            request.state.user = {"iss": authorization, "sub": "7"}

        self.add_order(sign_in)
        self.assertEqual(self.outcomes(self.client(), *({"headers": {"Authorization": it}} for it in "aab")), [200, "repeat", 422])

    def test_a_stable_id_outlasts_a_renewed_token(self) -> None:
        def sign_in(request: Request, authorization: Annotated[str, Header()]) -> None:
            place, name, _ = authorization.split()
            if place == "scope":
                request.scope["user"] = SimpleUser(name)
            else:
                request.state.user = {"id": name}

        self.add_order(sign_in)
        client = self.client()
        for place in ("scope", "state"):
            requests = ({"headers": {"Authorization": f"{place} {it}"}} for it in ("ann 1", "ann 2", "bob 1"))
            self.assertEqual(self.outcomes(client, *requests), [200, "repeat", 422])

    def test_a_forgotten_request_of_a_user_gets_409(self) -> None:
        self.service.personal("Signed", ["name"])

        @self.app.post("/returns")
        @self.app.post("/orders")
        def sign(step: Step[int], name: Annotated[str, Body(embed=True)], response: Response) -> str:
            step.emit("Signed", "user-7", {"name": name})
            response.headers["Location"] = "/users/7"
            return name

        client, body = self.client(), {"name": "Erika Example"}
        requests = [{"Idempotency-Key": "anonymous"}, {"Idempotency-Key": "known", "Authorization": "Bearer erika"}]
        self.assertEqual([client.post("/orders", json=body, headers=it).status_code for it in requests], [200, 200])
        httpx.post(f"{self.address}/v1/forgotten", json={"persons": ["user-7"]}, timeout=60).raise_for_status()
        anonymous, known = (client.post("/orders", json=body, headers=it) for it in requests)
        self.assertEqual((anonymous.json(), anonymous.headers.get("Location"), known.status_code), ({"forgotten": True}, None, 409))
        self.assertEqual(client.post("/returns", json=body, headers=requests[0]).status_code, 422)

    def test_a_session_that_is_signed_anew_is_the_same_user(self) -> None:
        def cookie(content: str, time: int, key: str = "test") -> dict[str, Any]:
            with mock.patch.object(TimestampSigner, "get_timestamp", lambda _: time):
                return {"headers": {"Cookie": f"session={TimestampSigner(key).sign(content).decode()}"}}

        self.add_order()
        self.app.add_middleware(SessionMiddleware, secret_key="test", max_age=None)
        ann, bob, time = "eyJuIjogMX0=", "eyJuIjogMn0=", 1_800_000_000
        requests = cookie(ann, time), cookie(ann, time + 1), cookie(bob, time), cookie(ann, time, "forged")
        self.assertEqual(self.outcomes(self.client(), *requests), [200, "repeat", 422, 422])

    def test_a_request_is_compared_as_it_was_before_any_middleware(self) -> None:
        numbers = itertools.count()

        def fill_in(app: ASGIApp) -> ASGIApp:
            async def filled(scope: Scope, receive: Receive, send: Send) -> None:
                async def changed() -> Message:
                    body = await Request(scope, receive).json()
                    return {"type": "http.request", "body": json.dumps({"at": next(numbers), "pence": body["pence"]}).encode()}

                is_http = scope["type"] == "http"
                await app({**scope, "query_string": b"n=%d" % next(numbers)}, changed if is_http else receive, send)

            return filled

        self.add_order()
        self.app.add_middleware(fill_in)
        bodies = [{"pence": 5, "password": "a"}, {"password": "a", "pence": 5}, {"pence": 5, "password": "b"}]
        self.assertEqual(self.outcomes(self.client(), *({"json": it} for it in bodies)), [200, "repeat", 422])
        self.assertIn("secret_hash", self.logged("RequestAnswered")[0]["data"])

    def test_forms_are_compared_by_fields_and_other_bodies_by_bytes(self) -> None:
        self.add_order()
        client, text = self.client(), {"Content-Type": "text/plain"}
        self.assertEqual(self.outcomes(client, *({"files": {"a": it}} for it in (b"1", b"1", b"2"))), [200, "repeat", 422])
        self.assertEqual(self.outcomes(client, *({"content": it} for it in (b"\xfe", b"\xfe", b"\xff"))), [200, "repeat", 422])
        self.assertEqual(self.outcomes(client, *({"content": it, "headers": text} for it in (b"1.0", b"1.0", b"1"))), [200, "repeat", 422])
        self.assertEqual(self.outcomes(client, *({"content": f"{'[' * 99}{it}{']' * 99}"} for it in (1, 1, 2))), [200, "repeat", 422])
        self.assertEqual(self.outcomes(client, {"json": [1]}, {"content": "[1.0 ]"}), [200, "repeat"])
        self.assertNotIn("sent_hash", self.logged("RequestAnswered")[-1]["data"])

    def test_a_body_that_a_dependency_has_streamed_is_compared(self) -> None:
        async def store(request: Request) -> None:
            async for _ in request.stream():
                pass

        self.add_order(store)
        client, binary = self.client(), {"Content-Type": "application/octet-stream"}
        for start in (b"", b"x" * (33 << 20)):
            self.assertEqual(self.outcomes(client, *({"content": start + it, "headers": binary} for it in (b"1", b"1", b"2"))), [200, "repeat", 422])

    def test_a_route_class_of_the_app_may_decompress_requests(self) -> None:
        class GzipRequest(Request):
            async def body(self) -> bytes:
                if not hasattr(self, "_body"):
                    self._body = gzip.decompress(await super().body())
                return self._body

        class GzipRoute(DecisionRoute):
            def get_route_handler(self) -> Any:
                handler = super().get_route_handler()

                async def decompressing(request: Request) -> Response:
                    return await handler(GzipRequest(request.scope, request.receive))

                return decompressing

        self.app.router.route_class = GzipRoute
        self.add_order()
        client = self.client()
        requests = ({"content": gzip.compress(body, mtime=n), "headers": {"Content-Encoding": "gzip"}} for n, body in enumerate([b"1", b"1", b"2"]))
        self.assertEqual(self.outcomes(client, *requests), [200, "repeat", 422])

    def test_a_key_that_collides_with_the_id_of_a_decision_is_an_error(self) -> None:
        self.add_order()

        @self.app.post("/settled/{id}")
        async def settle(id: str) -> str:
            try:
                await self.service.decide(lambda step: step.emit("Settled", id), id=id)
            except Refused as error:
                return error.reason
            return "done"

        client = self.client()
        self.assertEqual((client.post("/orders").status_code, client.post("/settled/k").json()), (200, "id_collision"))
        settled, ordered = client.post("/settled/7"), client.post("/orders", headers={"Idempotency-Key": "7"})
        self.assertEqual((settled.json(), ordered.status_code), ("done", 422))
        self.assertIn("check its outcome", ordered.text)

    def test_a_bus_that_would_keep_them_for_ever_gets_no_headers_and_further_digests(self) -> None:
        @self.app.post("/orders")
        def order(step: Step[int]) -> Response:
            return JSONResponse([1], 402, {"Location": "/"})

        client = self.client()
        client.post("/orders")
        self.service._bus_client.annex_version = 0
        with self.assertLogs("dacapo") as logs:
            for _ in range(2):
                self.assertEqual(self.outcomes(client, *[{"content": b"\xff", "headers": {"Cookie": "a=b"}}] * 2), [402, "repeat"])
        self.assertEqual((len(logs.output), set(self.logged("RequestAnswered")[-1]["data"])), (1, {"hash", "status", "body", "request"}))


class Limits(Case):
    def test_input_that_can_never_be_stored_gets_a_4xx(self) -> None:
        @self.app.post("/notes")
        def note(step: Step[int], body: Annotated[dict[str, Any], Body()], amount: float = 0) -> Any:
            step.emit("Noted", "order-1", [body.get("emitted"), amount])
            return body.get("returned")

        @self.app.post("/names")
        def name(step: Step[int], name: Annotated[str, Body(embed=True, max_length=9)]) -> None:
            pass

        client = self.client()
        for value in (r'"\ud83d"', "NaN", "1e999", "[" * 150 + "]" * 150, "[" * 800 + "]" * 800):
            self.assertEqual(client.post("/notes", content=f'{{"emitted": {value}}}', headers=JSON).status_code, 400, value[:9])
            self.assertEqual(client.post("/names", content=f'{{"name": {value}}}', headers=JSON).status_code, 400, value[:9])
        self.assertEqual(client.post("/notes", content=r'{"returned": "\ud83d"}', headers=JSON).status_code, 400)
        self.assertEqual(client.post("/notes?amount=nan", json={}).status_code, 400)
        self.assertEqual([client.post("/notes", json={"emitted": "x" * size}).status_code for size in (2 << 20, 5 << 20)], [413, 413])
        self.assertEqual(self.logged("Noted"), [])
        self.assertEqual(client.post("/notes", content=r'{"ignored": "\ud83d"}', headers=JSON).status_code, 200)

    def test_a_body_beyond_its_limit_gets_413(self) -> None:
        self.add_order()

        @self.app.post("/files")
        def take(step: Step[int], title: Annotated[str, Form()], file: UploadFile) -> int | None:
            return file.size

        client, large = self.client(), b" " * ((32 << 20) + 1)
        for headers in (JSON, {"Content-Type": "text/csv"}):
            self.assertEqual([client.post("/orders", content=it, headers=headers).status_code for it in (large, iter([large]))], [413, 413])
        self.assertEqual(client.post("/files", data={"title": "a"}, files={"file": b""}, headers={"Content-Length": str((1 << 30) + 1)}).status_code, 413)
        self.assertEqual(client.post("/files", data={"title": "a"}, files={"file": large}).json(), len(large))


class Deployments(Case):
    def test_readiness_needs_no_login(self) -> None:
        self.app = FastAPI(dependencies=[Depends(HTTPBearer())])
        attach(self.app, self.service)

        @self.app.middleware("http")
        async def refuse(request: Request, call_next: object) -> Response:
            return Response(status_code=401)

        client = self.client()
        self.assertIn(client.get("/readyz").status_code, (200, 503))
        self.assertEqual(client.get("/orders").status_code, 401)

    def test_a_lame_duck_makes_decisions_and_is_not_ready(self) -> None:
        self.add_order()
        server = Server(uvicorn.Config(self.app, port=0, timeout_lame_duck=600, log_config=None))

        async def until(condition: Callable[[], object]) -> None:
            async with asyncio.timeout(60):
                while not condition():
                    await asyncio.sleep(0.01)

        async def statuses() -> list[int]:
            serving = asyncio.create_task(server.serve())
            await until(lambda: server.started and self.service.health())
            server.should_exit = True
            await until(lambda: server.server_state.lame_duck)
            async with httpx.AsyncClient(base_url=f"http://127.0.0.1:{server.servers[0].sockets[0].getsockname()[1]}", trust_env=False) as client:
                responses = [await client.post("/orders"), await client.get("/readyz")]
            self.app.state.dacapo_running.cancel()
            await serving
            return [it.status_code for it in responses]

        self.assertEqual(asyncio.run(statuses()), [200, 503])
