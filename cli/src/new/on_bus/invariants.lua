
-- Each order gets one decision. In production, it is stuck after a minute without one.
bus:workflow("order", { begins = "Ordered", ends = { "Confirmed", "Declined" }, within = 60 })
