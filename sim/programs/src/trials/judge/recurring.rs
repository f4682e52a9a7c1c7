//! Treats as noise the events that recur with time alone, such as those of a heartbeat.
//!
//! A trial and its baselines differ in length, so each has a different number of them. A type *recurs* if a baseline has more
//! of its events after the long rest, and more again after twice that. The event of a deadline comes once, and is still compared.

use std::collections::BTreeSet;

use super::{Anomaly, Conditions, Judge, weight::table_of};
use crate::script::{LONG_REST_US, REST_US};

impl Judge<'_> {
    /// Stops comparing the recurring events on which an anomaly is based.
    pub(super) fn leave_out_recurring_events(&mut self, anomaly: &Anomaly) -> Result<(), String> {
        let differences = anomaly.mismatches.iter().flat_map(|mismatch| &mismatch.differences);
        let tables: BTreeSet<&str> = differences.filter(|it| it.event_type().is_some()).filter_map(table_of).collect();
        for table in tables {
            let later = self.events_after(LONG_REST_US, table)?;
            if self.events_after(REST_US, table)? < later && later < self.events_after(2 * LONG_REST_US, table)? {
                self.rules.leave_out_table(table);
            }
        }
        Ok(())
    }

    /// How many events a table has at the follow-up reads of a baseline with this rest.
    fn events_after(&self, rest_us: u64, table: &str) -> Result<usize, String> {
        let baseline = (self.play)(Conditions::Baseline, self.carried_out(), rest_us)?;
        let mut tables = baseline.readings.iter().take(1).flat_map(|reading| &reading.tables);
        Ok(tables.find(|it| it.name == table).map_or(0, |it| it.added.len()))
    }
}
