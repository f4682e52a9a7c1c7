-- Late stages that a campaign must reach to mean much.
local function reaches(name, event_type, holds)
  bus:sometimes(name, function(event) return event.type == event_type and holds(event.data) end)
end

reaches("a_loan_renews_itself", "LoanRenewed", function(data) return data.automatic end)
reaches("a_renewal_has_a_fine", "LoanRenewed", function(data) return data.fine > 0 end)
reaches("a_backdated_return_has_a_fine", "LoanReturned", function(data) return data.fine > 0 and data.days_ago > 0 end)
reaches("a_lost_copy_comes_back_damaged", "LoanReturned", function(data) return data.was_lost and data.damaged end)
reaches("a_partly_paid_fee_is_cancelled", "FeeCancelled", function(data) return data.credited > 0 and data.dropped > 0 end)
reaches("a_hold_is_ready_again", "HoldReady", function(data) return data.round > 1 end)
reaches("a_withdrawal_cancels_a_hold", "HoldCancelled", function(data) return data.reason == "no_copies" end)
reaches("a_closing_cancels_a_hold", "HoldCancelled", function(data) return data.reason == "closed" end)
reaches("a_notice_is_sent_again", "NoticeQueued", function(data) return data.attempt > 1 end)
reaches("a_closed_patron_gets_no_notice", "NoticeSkipped", function(data) return data.reason == "closed" end)
