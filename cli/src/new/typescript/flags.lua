-- In this directory, `dacapo sim` takes its flags from the next line.
-- sim: --with-bus --program "NAME:2=node dist/api.js"

