module dacapo

go 1.19
