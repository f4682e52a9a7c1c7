-- Customers place orders, each with 15 minutes to pay, and pay them. Each seed draws sequences and races from this list.
-- sim: --strict
bus:actions({
  service = "orders",
  { "POST /orders/{id}", { pay_within = 900 }, makes = "id" },
  "POST /orders/{id}/pay",
  "GET /orders/{id}",
})
