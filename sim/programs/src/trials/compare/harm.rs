//! Names the harm of a trial in a few words, for the title of its finding.
//!
//! A call ranks highest, since it cannot be undone. Then come a failing response, a row, and any other response. Work that is half
//! done shows a surplus against one baseline and a loss against the other. It is named by the loss.

use dacapo_core::finding::Location;
use dacapo_harness::plans::plan::Trial;

use super::{CallExcess, Change, Difference, Origin, calls::MAIL, places::place_of};
use crate::observe::protocols::secrets::masked;

/// Describes the worst of the differences, such as `Missing row of orders`.
pub(in crate::trials) fn worst_harm<'a>(
    trial: &Trial,
    differences: impl Iterator<Item = &'a Difference>,
) -> Option<String> {
    let worst = differences.min_by_key(|difference| (rank(difference), !difference.is_loss()))?;
    let mut place = place_of(trial, worst);
    place.mask_data(&|name| masked(name, &trial.secrets));
    let adjective = adjective(worst);
    if let Some(event_type) = worst.event_type() {
        return Some(format!("{adjective} event {}", masked(event_type, &trial.secrets)));
    }
    Some(match (&place, &worst.change) {
        (Location::Calls { route, .. }, _) if route.as_str() == MAIL => format!("{adjective} mail"),
        (Location::Calls { provider, .. }, _) => format!("{adjective} call to {provider}"),
        (Location::Table { table, column }, _) if column.as_str() == Location::ROWS => {
            format!("{adjective} row of {table}")
        }
        (Location::Table { table, column }, _) => format!("Wrong {table}.{column}"),
        (Location::Status { route }, Change::Status { here, .. }) => match here.code {
            0 => format!("No response to {route}"),
            _ if here.shows_error => format!("Error from {route}"),
            code => format!("Status {code} from {route}"),
        },
        (Location::Response { route, .. }, Change::Items { .. }) => format!("{adjective} item in {route}"),
        (Location::Response { route, field }, _) if field.as_str() == Location::BODY => {
            format!("Wrong response to {route}")
        }
        (Location::Response { route, field }, _) if route.as_str() == trial.route => format!("Wrong {field}"),
        _ => format!("Wrong {place}"),
    })
}

const fn rank(difference: &Difference) -> u8 {
    match (&difference.origin, &difference.change) {
        (Origin::Call { .. }, _) => 0,
        (_, Change::Status { here, .. }) if matches!(here.code, 0 | 500..) => 1,
        (Origin::Table { .. }, _) => 2,
        (Origin::Response { .. }, _) => 3,
    }
}

const fn adjective(difference: &Difference) -> &'static str {
    match (&difference.origin, &difference.change) {
        (Origin::Call { excess: CallExcess::Changed, .. }, _) => "Wrong",
        _ if difference.is_loss() => "Missing",
        (_, Change::Duplicates { .. } | Change::Copies { counts: [_, 1..=usize::MAX], .. }) => "Duplicate",
        (_, Change::Copies { .. } | Change::Items { .. }) => "Extra",
        _ => "Wrong",
    }
}
