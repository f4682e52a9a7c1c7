//! The page of a campaign without a result. It is written first, so that a campaign that dies leaves no outdated page.

use std::path::Path;

use dacapo_picture::file;
use dacapo_terminal::secrets::masked_error;
use maud::html;

use super::{origin, write_page};
use crate::output::provenance::Provenance;

/// Writes a page that shows `error`, or else says that the campaign has not ended. `began` is its date and its code.
pub(crate) fn write(
    directory: &Path,
    began: Option<(&str, &Provenance)>,
    error: Option<&anyhow::Error>,
) -> anyhow::Result<()> {
    let (state, why) = match error {
        Some(_) => ("could not run", "it ended with an error, and has no verdict"),
        None => ("unfinished", "it was interrupted, or is still running; see its output"),
    };
    let body = html! { div.campaign {
        p.crumbs { "Campaign" }
        h1 { (state) ": " span.faint { (why) } }
        @if let Some((date, code)) = began { (origin(Some(date), code)) }
        @if let Some(error) = error { pre.payload { (masked_error(error)) } }
    } };
    write_page(directory, &file::alone(&format!("Campaign {state}"), &[], &body)).map(drop)
}
