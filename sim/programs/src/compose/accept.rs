//! Reads the list `accept` of `x-dacapo`, which names the findings that fail no campaign.

use dacapo_harness::findings::acceptance::Acceptance;

use super::{ComposeError, fields::Field};

/// Reads one item of the list.
pub(super) fn read(item: &Field) -> Result<Acceptance, ComposeError> {
    let mut fields = item.fields()?;
    let mut text = |key| fields.text(key).map(Option::unwrap_or_default);
    let mut finding = Acceptance::new(&text("property")?, &text("message")?, &text("reason")?);
    finding.after = fields.text("after")?;
    for location in fields.items("differs")? {
        finding = finding.differs(location.text()?);
    }
    fields.finish_ours("property, message, after, differs, reason")?;
    finding.checked().map_err(|reason| item.error(format!("cannot accept this finding: {reason}")))
}
