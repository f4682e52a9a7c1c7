bus:outside("analyser", function() return HTTP_OK, { language = "en" } end)
