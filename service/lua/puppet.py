"""Becomes `dacapo service` with puppet.lua and its settings. See service/scenarios/README.md."""

import json
import os
import sys
import tempfile
from pathlib import Path

settings = json.loads(sys.argv[1])
if "describe" in settings:
    lacks = ["client", "socket", "waiting", "embedded", "decide", "rebuild", "decimals", "imports", "as-of", "tick-time"]
    print(json.dumps({"lacks": lacks, "ends": ["error", "nil", "table", "bytes", "long", "retry", "no data"]}))
    sys.exit()

script = Path(__file__).with_suffix(".lua").read_text()
os.chdir(tempfile.mkdtemp(dir=settings["folder"]))
Path("puppet.lua").write_text(script)
Path("settings.lua").write_text(f"return json.decode([==[{sys.argv[1]}]==])")
flags = ["--instance", settings["instance"], "--listen", f"127.0.0.1:{settings['port']}"]
if "stores" in settings:
    flags += ["--state", f"sqlite:{settings['folder']}/states.db"]
if "ca" in settings:
    flags += ["--tls-ca", settings["ca"]]
if "outside" in settings:
    Path("headers").write_text("Authorization: Bearer sesame\n")
    flags += ["--outside", f"mail={settings['outside']}", "--outside-headers", f"mail={settings.get('credentials', 'headers')}"]
if settings.get("hold"):
    flags += ["--outside-hold-unauthorized", "mail"]
for name, flag in {"rate": "--outside-rate", "at_once": "--outside-at-once", "outside_ca": "--outside-ca"}.items():
    if name in settings:
        flags += [flag, f"mail={settings[name]}"]
os.execve(os.environ["DACAPO"], ["dacapo", "service", "puppet.lua", *flags], os.environ | {"RUST_LOG": "info"})
