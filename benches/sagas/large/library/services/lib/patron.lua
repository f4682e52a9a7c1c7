-- A patron, as all services know them.
local store = require "lib.store"

return store.define("patron", "patron", function() return { reminders = true, flagged = false, blocked = false, closed = false } end, {
  PatronRegistered = function(patron, e) patron.category, patron.email, patron.expires = e.category, e.email, e.expires end,
  MembershipRenewed = function(patron, e) patron.expires = e.expires end,
  EmailChanged = function(patron, e) patron.email, patron.flagged = e.email, false end,
  EmailFlagged = function(patron) patron.flagged = true end,
  RemindersChanged = function(patron, e) patron.reminders = e.wanted end,
  PatronBlocked = function(patron) patron.blocked = true end,
  PatronUnblocked = function(patron) patron.blocked = false end,
  PatronClosed = function(patron) patron.closed = true end,
})
