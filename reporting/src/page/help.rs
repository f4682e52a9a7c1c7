//! `/help`: keys and filters.

use dacapo_picture::frame::keys;
use maud::{Html, html};

use super::frame;
use crate::filter;

/// The page.
pub fn page() -> Html {
    frame::alone(
        "Help",
        &html! {
            h1 { "Help" }
            section { h2 { "Filters" } pre.help { (filter::HELP) } }
            section { h2 { "Keys" } (keys()) }
            section {
                h2 { "Common questions" }
                ul {
                    li { "What became of an order? Search for its id or its key. For the events that only mention it, put it in quotation marks." }
                    li { "Which orders are violated or stuck, and why? Open " em { "Overview" } ". " em { "Workflows" } " has the endings that were never simulated." }
                    li { "Why was a transfer rejected? Filter " code { "type:Rejected*" } " and open the event. Its payload contains the reason; "
                        em { "All causes and effects" } " shows the events that the decision depended on." }
                    li { "Where did the money of a deposit go? Open the event, then " em { "Trace the money" } "." }
                    li { "Which instance handled a key at 12:31? Open the key. Each row has the instance and the time." }
                    li { "Where do two runs differ? " code { "/compare?a=…&b=…" } " shows the first different record, and the state of a node and key in both runs." }
                    li { "Which events met a conflict? Filter " code { "status:conflict" } " in the log of a recorded run; a store does not record conflicts." }
                }
            }
        },
    )
}
