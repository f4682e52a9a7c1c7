//! What every shop owes to its customers, judged by what customers see.

use std::collections::BTreeMap;

use dacapo_programs::{Eventually, prelude::*};
use serde_json::Value;

use super::PIECES;

/// Each order that was answered with 201.
pub(crate) fn confirmed_is_there() -> Eventually {
    promise("confirmed_is_there", "an order that was confirmed is there in the end").at_the_end(
        BTreeMap::<String, bool>::new(),
        |orders, seen| {
            if let Seen::Answer(answer) = seen {
                if !answer.at_the_end && answer.status == 201 {
                    orders.insert(answer.path.clone(), false);
                } else if answer.at_the_end
                    && answer.status == 200
                    && let Some(found) = orders.get_mut(&answer.path)
                {
                    *found = true;
                }
            }
        },
        |orders| match orders.iter().find(|(_, found)| !**found) {
            None => Ok(()),
            Some((path, _)) => Err(format!("{path} was confirmed, and the shop does not know it")),
        },
    )
}

/// What the payment provider has charged.
pub(crate) fn charged_once() -> Eventually {
    promise("charged_once", "no order is charged twice").at_the_end(
        Ok(()),
        |charged, seen| {
            if let Seen::Answer(answer) = seen
                && answer.at_the_end
                && answer.path.starts_with("/charges/")
                && let Ok(charges) = answer.json::<Vec<Value>>()
                && charges.len() > 1
            {
                *charged = Err(format!("{} has {} charges", answer.path, charges.len()));
            }
        },
        Clone::clone,
    )
}

/// Compares the stock with the orders.
pub(crate) fn stock_adds_up() -> Eventually {
    promise("stock_adds_up", "what is left and what was sold is what there was").at_the_end(
        (BTreeMap::<u64, u64>::new(), BTreeMap::<u64, u64>::new()),
        |(sold, left), seen| {
            let Seen::Answer(answer) = seen else { return };
            let Ok(found) = answer.json::<Value>() else { return };
            if !answer.at_the_end {
                return;
            }
            if let Some(stock) = found.as_array().filter(|_| answer.path == "/stock") {
                let number = |item: &Value, name: &str| item[name].as_u64().unwrap_or_default();
                left.extend(stock.iter().map(|item| (number(item, "item"), number(item, "pieces"))));
            } else if found["state"] == "confirmed" {
                let number = |name: &str| found[name].as_u64().unwrap_or_default();
                *sold.entry(number("item")).or_default() += number("quantity");
            }
        },
        |(sold, left)| {
            let wrong = left.iter().find(|(item, left)| **left + sold.get(item).copied().unwrap_or_default() != PIECES);
            match wrong {
                None => Ok(()),
                Some((item, left)) => {
                    let sold = sold.get(item).copied().unwrap_or_default();
                    Err(format!("of {PIECES} pieces of item {item} {sold} were sold, and {left} are left"))
                }
            }
        },
    )
}
