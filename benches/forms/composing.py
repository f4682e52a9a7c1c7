"""Puts a form together from its parts, as a directory with a compose file and a script that runs its campaign."""

import json
import re
import shlex
import sqlite3
import subprocess
import tomllib
from contextlib import closing
from dataclasses import asdict, dataclass
from pathlib import Path
from typing import Any

HERE = Path(__file__).resolve().parent
PARTS = tomllib.loads((HERE / "parts.toml").read_text())
PARAMETER = re.compile(r":(\w+)")


@dataclass(frozen=True)
class Form:
    """A line of forms.toml."""

    name: str
    group: str
    server: str = "gunicorn-threads"
    proxy: str | None = None
    driver: str = "sqlite3"
    pooler: bool = False
    tls: bool = False
    sql: str = "plain"
    paths: str = "rest"
    body: str = "json"
    client: str = "python"
    # Changes are answered with redirects, and reads with HTML.
    pages: bool = False
    # Requests need the cookie and the token of a login.
    login: bool = False
    # The test reads the jar at its end. Otherwise only the rows show the loss.
    shown: bool = True

    @property
    def database(self) -> str:
        return str(PARTS["drivers"][self.driver]["database"]) + ("-tls" if self.tls else "")

    @property
    def routes(self) -> dict[str, str]:
        return {**PARTS["paths"]["rest"], **PARTS["paths"][self.paths]}


def all_forms() -> list[Form]:
    groups = tomllib.loads((HERE / "forms.toml").read_text())
    return [Form(name, group, **parts) for group, forms in groups.items() for name, parts in forms.items()]


def compose(form: Form, twin: bool, tools: Path, directory: Path) -> Path:
    """Fills the directory. Returns the script, whose arguments are the binary, its verb and further flags."""
    settings = asdict(form) | {"twin": twin, "routes": form.routes, "statements": statements(form, twin)}
    variables = {
        "FORM": json.dumps(settings),
        "DATABASE_URL": PARTS["urls"]["pgbouncer" if form.pooler else form.database],
        "PYTHONPATH": str(HERE / "python"),
        "PYTHONDONTWRITEBYTECODE": "1",
        "NODE_PATH": str(tools / "node_modules"),
    }
    (directory / "compose.yaml").write_text(json.dumps(compose_file(form, list(variables)), indent=2))
    if form.database == "sqlite":
        with closing(sqlite3.connect(directory / "jars.db")) as db:
            db.executescript((HERE / "setup/sqlite.sql").read_text())
            if form.driver == "sqlite3-wal":
                db.execute("pragma journal_mode = wal")
    if form.client.startswith("har"):
        subprocess.run([tools / "python/bin/python", "-m", "write_har"], cwd=directory, env=variables, check=True)

    variables |= {"FORMS": str(HERE), "TOOLS": str(tools), "DACAPO_CONTAINER_TOOL": "none"}
    lines = [
        'cd "$(dirname "$0")" || exit',
        *(f"export {name}={shlex.quote(value)}" for name, value in variables.items()),
        'PATH="$TOOLS/python/bin:$PATH"',
        f'exec "$@" --strict --profile calm --test {shlex.quote(PARTS["clients"][form.client])}',
    ]
    script = directory / "run.sh"
    script.write_text("\n".join(lines) + "\n")
    return script


def statements(form: Form, twin: bool) -> dict[str, Any]:
    """Returns each statement as the form's driver spells it, with the names of its parameters."""
    texts = PARTS["sql"]["plain"] | PARTS["sql"][form.sql]
    table, corrections = texts.pop("table"), texts.pop("twin")
    if twin:
        texts |= corrections
    mark = PARTS["drivers"][form.driver].get("mark", "?")
    spelled = {}
    for name, template in texts.items():
        text, parameters = template.format(table=table), PARAMETER.findall(template)
        for number, parameter in enumerate(parameters, 1):
            text = text.replace(f":{parameter}", mark.format(n=number), 1)
        spelled[name] = {"text": text, "parameters": parameters}
    return spelled


def compose_file(form: Form, variables: list[str]) -> dict[str, Any]:
    """The services form a chain. Each waits for the one behind it, and the last has the published port."""
    chain = {
        "db": None if form.database == "sqlite" else form.database,
        "pooler": "pgbouncer" if form.pooler else None,
        "app": form.server,
        "proxy": form.proxy,
    }
    services: dict[str, Any] = {}
    behind: dict[str, Any] = {}
    for name, part in chain.items():
        if part:
            services[name] = {"extends": {"file": str(HERE / "services.yaml"), "service": part}, "depends_on": behind}
            has_check = part.startswith("postgres") or part == "gunicorn-socket"
            behind = {name: {"condition": "service_healthy" if has_check else "service_started"}}
    services["app"] |= {"environment": variables, "restart": "always"}
    services["proxy" if form.proxy else "app"]["ports"] = ["8000:8000"]
    for neighbour in ("db", "proxy"):
        if chain[neighbour] in ("postgres-socket", "nginx-socket"):
            services["app"]["volumes"] = services[neighbour]["volumes"] = ["sockets:/sockets"]
    return {"name": "forms", "services": services, "volumes": {"sockets": {}}}
