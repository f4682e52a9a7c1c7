-- An order ends once. It is paid only after its payment has begun.
bus:workflow("order", {
  begins = "OrderPlaced",
  ends = { "OrderPaid", "OrderCancelled" },
  next = { OrderPlaced = { "PaymentBegun", "OrderCancelled" } },
  within = 3600,
})
