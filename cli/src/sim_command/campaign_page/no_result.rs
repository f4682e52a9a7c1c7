//! The page of a campaign that has no result. It is written first, so that no earlier page stands for a campaign that dies.

use std::path::Path;

use dacapo_core::readable::readable;
use dacapo_harness::secrets;
use dacapo_reporting::export;
use maud::html;

use super::{origin, write_page};
use crate::{provenance::Provenance, sim_command::word};

/// Without an error, it says that the campaign has not ended.
pub(crate) fn write(
    directory: &Path,
    began: &str,
    code: &Provenance,
    error: Option<&anyhow::Error>,
) -> anyhow::Result<()> {
    let (state, why) = match error {
        Some(_) => ("could not run", "it ended with an error, and has no verdict"),
        None => ("unfinished", "it was interrupted, or is still running; see its output"),
    };
    let command: Vec<String> = std::env::args_os().map(|it| word(it.display())).collect();
    let hidden = secrets::of_flags(&command.join(" "));
    let body = html! { div.campaign {
        p.crumbs { "Campaign" }
        h1 { (state) ": " span.faint { (why) } }
        (origin(Some(began), code))
        @if let Some(error) = error { pre.payload {
            @for line in secrets::without(&format!("{error:#}"), &hidden).lines() { (readable(line)) "\n" }
        } }
    } };
    write_page(directory, &export::html::alone(&format!("Campaign {state}"), &[], &body)).map(drop)
}
