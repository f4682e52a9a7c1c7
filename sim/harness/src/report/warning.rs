//! The warning about handlers and routes that were never called.

use super::{Layout, Printer, Style};

/// Prints it, if there is anything to warn of. `runs` says what was run; `advice` says how to get rid of the warning.
pub fn warn(out: &dyn Printer, runs: &str, warnings: &[String], advice: &str) {
    if warnings.is_empty() {
        return;
    }
    out.blank();
    out.print(
        Layout::Sentence,
        &format!("{}: not everything was tested in {runs}", out.styled(Style::Bad, &"WARNING")),
    );
    for warning in warnings {
        out.print(Layout::Item, &format!("  {warning}"));
    }
    out.print(Layout::Sentence, &format!("Run more seeds, or extend the workload. {advice}"));
    out.blank();
}
