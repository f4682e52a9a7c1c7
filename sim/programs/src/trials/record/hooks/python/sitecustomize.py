"""Python imports this file when it starts. It installs the hooks, and then runs the `sitecustomize` that it has hidden."""

import os
import sys

if sys.version_info >= (3, 8) and os.environ.get("DACAPO_TEST_EVENTS"):
    import dacapo_hooks

    sys.meta_path.insert(0, dacapo_hooks.AfterImport())

sys.path[:] = [folder for folder in sys.path if folder != os.path.dirname(__file__)]
this_module = sys.modules.pop("sitecustomize")
try:
    # If there is no other, Python takes the error as it does without this file.
    __import__("sitecustomize")
finally:
    sys.modules.setdefault("sitecustomize", this_module)
