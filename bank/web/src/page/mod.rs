//! HTML, stylesheet and script.
//!
//! Every page works without the script. When the script adds an account, entry or payment, it copies a template that
//! the same functions here have written, so the markup of each is in one place.

mod frame;
pub(crate) mod home;
mod parts;
pub(crate) mod welcome;

use std::sync::LazyLock;

use dacapo_picture::frame::TOKENS;
use maud::{Html, html};

/// The stylesheet: the shared colours, then the bank's own rules.
pub static STYLE: LazyLock<String> = LazyLock::new(|| format!("{TOKENS}{}", include_str!("../../assets/bank.css")));
/// The script.
pub(crate) const SCRIPT: &str = include_str!("../../assets/bank.js");

/// A page with one sentence.
pub(crate) fn message_page(title: &str, sentence: &str) -> Html {
    let body = html! {
        section.card.alone {
            h1 { (title) }
            p { (sentence) }
            p { a.button href="/" { "Home page" } }
        }
    };
    frame::page(title, &frame::Head::default(), &body)
}
