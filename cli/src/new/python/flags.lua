-- In this directory, `dacapo sim` takes its flags from the lines that begin with `-- sim:`.
-- sim: --with-bus --program "NAME:2=.venv/bin/python api.py"
-- Python does not sync its bytecode, so a power cut could damage it.
-- sim: --variable NAME:PYTHONDONTWRITEBYTECODE=1

