-- sim: --strict
require("mocks")
require("invariants")

local function on(type) return { type = type, data = { rental = "{rental}" } } end
local plan = bus:any("plus", "pro")

bus:actions({
  service = "rentals",
  ids = { model = 1, customer = 2, promo = 1, rental = 3 },

  { "POST /models/{model}", { rate = bus:any(999, 2500), security = bus:any(1000, 8000), units = bus:any(1, 1, 2) }, service = "fleet", makes = "model" },
  { "POST /customers/{customer}", { card = bus:any("good", "good", "limited", "limited", "expiring", "expiring", "prepaid") }, service = "members", makes = "customer" },
  { "POST /promos/{promo}", { amount = bus:any(500, 5000), uses = bus:int(1, 3) }, service = "members", makes = "promo" },
  { "POST /accounts/{customer}/credit", { amount = bus:any(300, 2000) }, service = "billing" },
  { "POST /customers/{customer}/membership", { plan = plan, months = bus:int(1, 3) }, service = "members", name = "join" },
  { "PUT /customers/{customer}/membership", { plan = plan }, service = "members", after = "join" },
  { "POST /rentals", { customer = "{customer}", model = "{model}", starts_in = 0, days = bus:int(1, 3),
    cover = bus:any(true, true, false), waitlist = bus:any(true, true, false) }, makes = "rental", id = "id", weight = 2 },
  { "POST /rentals", { customer = "{customer}", model = "{model}", starts_in = bus:any(0, 0, 0, 1, 2, 3), days = bus:int(1, 3),
    cover = bus:any(true, false), waitlist = bus:any(true, false), promo = "{promo}" }, makes = "rental", id = "id" },
  { "PUT /models/{model}/rate", { rate = bus:any(1500, 3333) }, service = "fleet" },
  { "POST /models/{model}/units", service = "fleet", makes = "unit", id = "id", weight = 0.4 },
  { "POST /rentals/{rental}/confirm", after_event = on("RentalHeld"), name = "confirm", makes = "invoice", id = "invoice", weight = 2 },
  { "POST /rentals/{rental}/move", { starts_in = bus:any(0, 0, 1, 2, 4) }, after = "confirm", after_event = on("RentalConfirmed") },
  { "POST /rentals/{rental}/pickup", after = "confirm", after_event = on("RentalConfirmed"), name = "pickup", weight = 2 },
  { "PUT /customers/{customer}/card", { card = bus:any("good", "declined", "declined", "prepaid", "expiring") }, service = "members" },
  { "POST /rentals/{rental}/extend", { days = bus:any(1, 1, 3, 14, 28) }, after = "pickup", after_event = on("PickedUp") },
  { "POST /rentals/{rental}/return", { km = bus:any(0, 350, 2000, 2000), damaged = bus:any(true, true, false) },
    after = "pickup", after_event = on("PickedUp"), name = "return" },
  { "POST /claims/${event.data.claim}/assess", { amount = bus:any(0, 5000, 7000, 30000, 30000, 120000) },
    service = "claims", after = "return", after_event = on("ClaimOpened"), name = "assess" },
  { "POST /claims/${event.data.claim}/respond", { accept = bus:any(true, false) }, service = "claims", after = "assess", after_event = on("ClaimAssessed") },
  { "POST /webhooks/insurer", { claim = "${event.data.claim}", decision = bus:any("approved", "rejected") },
    service = "claims", after = "assess", after_event = on("ClaimFiled") },
  { "POST /repairs/${event.data.repair}/close", service = "fleet", after = "return", after_event = on("RepairOpened") },
  { "POST /invoices/${event.data.invoice}/retry", service = "billing", after = "return", after_event = on("InvoiceOverdue") },
  { "POST /invoices/${event.data.invoice}/cash", { amount = bus:any(500, 20000, "${event.data.total}") },
    service = "billing", after = "return", after_event = on("InvoiceOverdue") },
  { "POST /invoices/{invoice}/refunds", { amount = bus:any(300, 900, "${event.data.total}") },
    service = "billing", after_event = { type = "InvoicePaid", key = "invoice-{invoice}" } },
  { "POST /invoices/${event.data.invoice}/refunds", { amount = bus:any(900, "${event.data.total}") }, service = "billing", weight = 0.5,
    after = "return", after_event = { type = "InvoicePaid", data = { rental = "{rental}", kind = "final" } } },
  { "POST /rentals/{rental}/cancel", weight = 0.4 },
  { "POST /models/{model}/units/{unit}/retire", service = "fleet", weight = 0.5 },
  { "POST /customers/{customer}/membership/cancel", service = "members", after = "join" },
  "GET /rentals/{rental}",
  { "GET /models/{model}", service = "fleet" },
  { "GET /invoices/{invoice}", service = "billing" },
  { "GET /accounts/{customer}", service = "billing" },
})
