//! The part of `/waiting` that warns of timers which no service takes, of clocks that hold timers up, and of stale read models.

use dacapo_backends::overview::Overview;
use maud::{Markup, html};

use super::{PageContext, parts};

pub(super) fn show(context: &PageContext<'_>, overview: &Overview) -> Markup {
    html! {
        @if overview.failed_ticks_capped { p.faint { "Only the latest reports of failed ticks were read." } }
        @if overview.past_timers_capped { p.faint { "Only the latest failed and untaken timers were read." } }
        @if let Some(skew) = overview.clock_skew { p.alert role="alert" { "The clocks differ: " (skew) "." } }
        @for jump in &overview.clock_jumps { p.alert role="alert" { "Warning: " (jump) "." } }
        @for model in &overview.stale_read_models {
            p.alert role="alert" { (parts::service(context, model.service.as_str())) ": the read model " (model) "." }
        }
        @for event_type in &overview.untaken_types {
            p.alert role="alert" { "Timers will fire " code { (event_type) } ", which no service takes." }
        }
        @if !overview.untaken_timers.is_empty() { section {
            h2 { "Timers that fired to no service" }
            p {
                "To have their events handled, run " code { "dacapo types SERVICE --add TYPE --from-beginning TYPE" }
                ", and start a release that takes their type."
            }
            div.scroll { table {
                thead { tr { @for name in ["Timer", "Set by", "Key", "Fired", "Type"] { th scope="col" { (name) } } } }
                tbody { @for timer in &overview.untaken_timers { tr {
                    th scope="row" { (timer.name) }
                    td { (parts::service(context, timer.source.as_str())) }
                    td { (parts::key(context, &timer.key)) }
                    td.nowrap { (parts::time(timer.time)) }
                    td { (timer.event_type) }
                } } }
            } }
        } }
    }
}
