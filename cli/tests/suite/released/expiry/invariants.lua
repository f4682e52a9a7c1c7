-- An order is paid or expires, and never both. In production, it is stuck if that takes more than 20 minutes.
bus:workflow("paid_or_expired", { begins = "Placed", ends = { "Paid", "Expired" }, within = 1200 })
