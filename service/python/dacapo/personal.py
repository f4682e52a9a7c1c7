"""Personal fields: declaring them, and hearing of forgettings."""

import json

from . import exact, ids
from .changes import FORGOTTEN
from .client import Client
from .errors import Lost, Refused
from .events import Event, Frame

DECLARED = "$PersonalDeclared"
# The attribute of a forgetting that lists the keys whose events it has changed.
KEYS = "dacapokeys"


class Personal:
    def __init__(self, client: Client, rules: list[Frame]) -> None:
        # The type, the person's field and the field of all that the log declares.
        self.declared: set[tuple[str, str | None, str]] = set()
        # The position and the time of the latest forgetting.
        self.forgetting = self._forgotten_at = 0
        # Its keys; none if it may have changed any.
        self.keys: list[str] | None = None
        # Whether a former connection has told of it, and the present one has not.
        self.is_forgetting_in_doubt = False
        # Of each declared type, the latest event that was seen with a value: its position, key and version.
        self._samples: dict[str, tuple[int, str, int]] = {}
        self._client, self._rules = client, rules

    def is_new_forgetting(self, notice: Frame) -> bool:
        """Takes what the bus tells after `welcome`, and ahead of all events that follow a declaration or a forgetting."""
        before = self.forgetting, self._forgotten_at
        for event in notice.get("events", ()):
            if event["type"] == DECLARED:
                self.declared |= _fields(event["data"]["declared"])
            elif event["type"] == FORGOTTEN:
                self.forgetting, self._forgotten_at = event["position"], event["time"]
                self.keys = json.loads(event.get("attributes", {}).get(KEYS, "null"))
                self.is_forgetting_in_doubt = False
        return before != (self.forgetting, self._forgotten_at)

    def note(self, event: Event) -> None:
        fields = [field.partition(".")[0] for type, _, field in self.declared if type == event.type]
        has_value = fields and isinstance(event.data, dict) and any(event.data.get(field) is not None for field in fields)
        if has_value and "forgotten" not in event.attributes:
            sample = event.position, event.key, event.version
            self._samples[event.type] = max(sample, self._samples.get(event.type, sample))

    async def are_values_gone(self) -> bool:
        """A restore can keep all events and still lose their values. No notice tells of that after a database's own restore."""
        for _, key, version in list(self._samples.values()):
            page = await self._client.link.ask({"kind": "read", "what": {"key": {"key": key, "after": version - 1}}})
            if any("forgotten" in event.get("attributes", ()) for event in page.get("events", ())[:1]):
                return True
        return False

    def drop_samples(self) -> None:
        self._samples.clear()

    def lose(self) -> None:
        self.declared.clear()
        self.is_forgetting_in_doubt = self.forgetting > 0

    async def declare(self) -> None:
        """Without its declarations an instance must not work: its values would stay in the log for ever."""
        service = self._client.source
        for rule in self._rules:
            id = f"{service}-{ids.digest('declared', service, exact.dumps({'declared': rule}))}"
            event = {"id": id, "type": DECLARED, "key": "$personal", "data": {"declared": rule}}
            [receipt] = (await self._client.link.ask({"kind": "publish", "events": [event]}))["receipts"]
            if receipt["status"] in ("accepted", "duplicate") or _fields(rule) <= self.declared:
                continue
            why = receipt.get("message", "the bus is full")
            if receipt.get("reason", "forbidden") != "forbidden":
                raise Refused(receipt["reason"], f"the personal fields of {rule['type']} cannot be declared: {why}")
            raise Lost(f"{service} waits until the personal fields of {rule['type']} are declared: {why}")


def _fields(rule: Frame) -> set[tuple[str, str | None, str]]:
    return {(rule["type"], rule.get("about"), field) for field in rule["fields"]}
