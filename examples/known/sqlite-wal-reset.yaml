# A checkpoint that begins while another process resets the log marks pages as copied that are not.
# The control has the version that fixes it. README.md says how to install both.
services:
  nobody: { command: sleep 999 }

x-dacapo:
  clients:
    client:
      command: python3 sqlite_set.py
      environment:
        LD_LIBRARY_PATH: ${LIBRARIES:?see README.md}/sqlite-${SQLITE:-3.51.2}/lib
      volumes: [/data]
  checks: [set]
  faults: [delay]
  lasting: 4s
  operations: 200
