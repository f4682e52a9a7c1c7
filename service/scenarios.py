"""Judges a client by the rules of an instance in scenarios/README.md, against a real bus.

usage: scenarios.py DACAPO PUPPET…   runs them; PUPPET is the command of a puppet, see scenarios/README.md
       scenarios.py --rules          prints the rules as scenarios/README.md must list them

SCENARIOS="calls. forgotten" runs only those whose name has one of these words.
"""

import os
import sys

if __name__ == "__main__":
    sys.dont_write_bytecode = True
    from scenarios.harness import runner

    match sys.argv[1:]:
        case ["--rules"]:
            print(runner.listed())
        case [dacapo, *puppet] if puppet:
            sys.exit(runner.run(dacapo, puppet, os.environ.get("SCENARIOS", "").split()))
        case _:
            sys.exit(__doc__)
