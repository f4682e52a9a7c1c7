"""Judges a client by the rules of an instance in scenarios/README.md, against a real bus.

usage: scenarios.py DACAPO PUPPET…   runs them; PUPPET is the command of a puppet, see scenarios/README.md
       scenarios.py --rules          prints the rules as scenarios/README.md must list them

SCENARIOS="calls. forgotten" runs only those whose name has one of these words.
SCENARIOS_PART=2/3 runs only the second of every three.
"""

import os
import re
import sys

if __name__ == "__main__":
    sys.dont_write_bytecode = True
    from scenarios.harness import runner

    match sys.argv[1:]:
        case ["--rules"]:
            print(runner.listed())
        case [dacapo, *puppet] if puppet:
            part = re.fullmatch(r"([1-9]\d*)/([1-9]\d*)", os.environ.get("SCENARIOS_PART") or "1/1")
            if not part:
                sys.exit("SCENARIOS_PART names no part; write it as 2/3")
            share = slice(int(part[1]) - 1, None, int(part[2]))
            sys.exit(runner.run(dacapo, puppet, os.environ.get("SCENARIOS", "").split(), share))
        case _:
            sys.exit(__doc__)
