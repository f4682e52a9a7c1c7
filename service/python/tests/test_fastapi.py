"""What only the adapter for FastAPI does, on a real bus. `DACAPO` names the binary. `puppet.py --fastapi` serves the scenarios."""

import json
import os
import subprocess
import tempfile
import unittest
from typing import Annotated, Any
from urllib.request import urlopen

from fastapi import APIRouter, Body, Depends, FastAPI, Form, HTTPException, Request, Response, UploadFile
from fastapi.testclient import TestClient
from pydantic import BaseModel, Field

from dacapo import Service, Step
from dacapo.fastapi import DecisionRoute, RequestTime, attach


class Order(BaseModel):
    count: Annotated[int, Field(ge=1)]


class Placed(BaseModel):
    time: float


def set_header(response: Response) -> None:
    response.headers["Shop"] = "open"


router = APIRouter(route_class=DecisionRoute, dependencies=[Depends(set_header)])


@router.post("/orders/{id}", status_code=201, response_model=Placed)
async def place(step: "Step[int]", id: int, order: Order, time: RequestTime) -> Any:
    step.emit("Placed", f"order-{id}", order)
    return {"time": "unfit" if order.count == 13 else time, "margin": 5}


@router.delete("/orders/{id}", status_code=204)
def cancel(step: Step[int], id: int, status: int = 0) -> None:
    if status:
        raise HTTPException(status, "not now")


@router.post("/notes")
async def note(step: Step[int], title: Annotated[str, Form()], file: UploadFile) -> str:
    return title + (await file.read()).decode()


@router.post("/keys/{name}")
async def use(step: Step[int], name: str, key: Annotated[str, Body(embed=True)]) -> None:
    step.schedule("Due", f"order-{name}", after=60)
    step.emit("Used", "the\nprogram's" if name == "own" else key)


@router.get("/keys/{name}")
async def show(name: str, request: Request) -> Any:
    return await request.app.state.dacapo_service.state(f"order-{name}")


class Adapter(unittest.TestCase):
    def setUp(self) -> None:
        folder = self.enterContext(tempfile.TemporaryDirectory())
        command = [os.environ.get("DACAPO", "dacapo"), "serve", "--json", "--db", f"{folder}/bus.db", "--listen", "127.0.0.1:0"]
        self.bus = self.enterContext(subprocess.Popen(command, stdout=subprocess.PIPE, stderr=subprocess.DEVNULL))
        self.addCleanup(self.bus.kill)
        assert self.bus.stdout
        self.address = json.loads(self.bus.stdout.readline())["bus"]

    def client(self, timeout: float = 60) -> TestClient:
        app = FastAPI()
        attach(app, service := Service("shop", int, self.address, timeout=timeout))
        service.fold("Used")(lambda count, _: count + 1)
        app.include_router(router)
        app.include_router(router, prefix="/tenants/{tenant}")
        return self.enterContext(TestClient(app, raise_server_exceptions=False, headers={"Idempotency-Key": "k"}))

    def logged(self, type: str) -> list[Any]:
        with urlopen(f"{self.address}/v1/events?requests=true&type={type}") as response:
            return [event["data"] for event in json.load(response)["events"]]

    def test_the_record_has_the_whole_route_the_time_and_the_response_as_sent(self) -> None:
        client = self.client()
        first, repeat = (client.post("/tenants/acme/orders/7?tag=a&tag=b", json={"count": 2}) for _ in range(2))
        self.assertEqual((first.status_code, first.headers["Shop"], repeat.status_code, repeat.text), (201, "open", 201, first.text))
        [record] = self.logged("RequestAnswered")
        self.assertEqual((list(first.json()), record["body"], record["status"]), (["time"], first.text, 201))
        parameters, time = {"tenant": "acme", "id": "7", "tag": '["a","b"]'}, int(first.json()["time"] * 1e6)
        wanted = {"route": "/tenants/{tenant}/orders/{id}", "parameters": parameters, "body": {"count": 2}, "key": "k", "time": time}
        self.assertEqual({name: record["request"][name] for name in wanted}, wanted)

    def test_a_malformed_request_or_an_unfit_result_leaves_its_key_unused(self) -> None:
        client = self.client()
        self.assertEqual(client.post("/orders/7", json={"count": 1}, headers={"Idempotency-Key": ""}).status_code, 400)
        self.assertEqual([client.post("/orders/7", json={"count": it}).status_code for it in (0, 13, 1)], [422, 500, 201])
        self.assertEqual(self.logged("Placed"), [{"count": 1}])

    def test_the_document_has_body_result_and_key_but_no_step(self) -> None:
        operation = self.client().get("/openapi.json").json()["paths"]["/orders/{id}"]["post"]
        self.assertEqual([it["name"] for it in operation["parameters"]], ["id", "Idempotency-Key"])
        self.assertIn("schemas/Order", str(operation["requestBody"]))
        self.assertIn("schemas/Placed", str(operation["responses"]["201"]))

    def test_an_http_exception_is_a_kept_refusal_unless_clients_repeat_it(self) -> None:
        client = self.client()
        for status in (429, 503, 404, 0):
            response = client.delete(f"/orders/7?status={status}", headers={"Idempotency-Key": str(status)})
            self.assertEqual((response.status_code, bool(response.content)), (status or 204, bool(status)))
        self.assertEqual([it["status"] for it in self.logged("RequestAnswered")], [404, 204])

    def test_an_invalid_key_gets_400_if_the_request_has_brought_its_fault(self) -> None:
        client = self.client()
        for name in ("a%0Ab", "x" * 251):
            self.assertEqual([client.get(f"/keys/{name}").status_code, client.post(f"/keys/{name}", json={"key": "k"}).status_code], [400, 400])
        for key in ("", "a\tb", "é" * 129, "$personal"):
            self.assertEqual(client.post("/keys/a", json={"key": key}).status_code, 400, key)
        self.assertEqual([client.post(f"/keys/{name}", json={"key": "the"}).status_code for name in ("own", "a")], [500, 200])

    def test_another_file_in_a_form_is_another_request(self) -> None:
        client = self.client()
        responses = [client.post("/notes", data={"title": "a"}, files={"file": content}) for content in (b"b", b"b", b"c")]
        self.assertEqual(([it.status_code for it in responses], responses[0].json()), ([200, 200, 422], "ab"))

    def test_without_a_bus_it_starts_responds_with_503_and_stops(self) -> None:
        self.bus.kill()
        self.bus.wait()
        with self.assertLogs("dacapo"):
            client = self.client(timeout=0.1)
            self.assertEqual([client.get("/readyz").status_code, client.delete("/orders/7").status_code], [503, 503])
