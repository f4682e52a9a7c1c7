//! Which events of the demonstration bank move money, in the form of a file of `--money`.

use dacapo_picture::declared::{Change, Declared, Transfer};

/// Returns the bank's declaration.
pub fn bank() -> Declared {
    let change = |event_type: &str, outside: &str| Change {
        event_type: event_type.to_owned(),
        amount: "pence".to_owned(),
        why: "why".to_owned(),
        outside: outside.to_owned(),
    };
    Declared {
        unit: "£0.01".to_owned(),
        account_key: "acc-".to_owned(),
        transfers: vec![Transfer {
            event_type: "AcceptedTransaction".to_owned(),
            amount: "pence".to_owned(),
            from: "from".to_owned(),
            to: "to".to_owned(),
        }],
        credits: vec![change("ConfirmedCredit", "deposit")],
        debits: vec![change("ConfirmedDebit", "withdrawal")],
    }
}

#[cfg(test)]
mod tests {
    use dacapo_bank::events::{AcceptedTransaction, ConfirmedCredit, ConfirmedDebit, Fact, Why};
    use serde_json::json;

    use super::*;

    #[test]
    fn it_names_the_banks_types_and_fields() {
        let declared = bank();
        assert_eq!(declared.transfers[0].event_type, AcceptedTransaction::TYPE);
        assert_eq!(declared.credits[0].event_type, ConfirmedCredit::TYPE);
        assert_eq!(declared.debits[0].event_type, ConfirmedDebit::TYPE);
        for (why, outside) in
            [(Why::Deposit, &declared.credits[0].outside), (Why::Withdrawal, &declared.debits[0].outside)]
        {
            assert_eq!(json!(why), json!(outside));
        }
    }
}
