//! The parts that all pages share: the stylesheet, the script, the head, and the list of keyboard shortcuts.

use dacapo_core::WallTime;
use maud::{Html, html};

use crate::words::day_and_clock;

/// The shared colours and fonts, light and dark; the stylesheet of the bank's page uses them too.
pub const TOKENS: &str = include_str!("../assets/tokens.css");
/// The stylesheet.
pub const STYLE: &str = concat!(include_str!("../assets/tokens.css"), include_str!("../assets/viewer.css"));
/// The script.
pub const SCRIPT: &str = include_str!("../assets/viewer.js");

/// The keyboard shortcuts, each with its meaning.
const SHORTCUTS: &[(&str, &str)] = &[
    ("/", "filter"),
    ("?", "show this list"),
    ("j k", "next and previous row or node; Enter opens it"),
    ("1 2 3", "go to a tab"),
    ("a d", "highlight causes, effects"),
    ("n N", "next and previous problem"),
    ("← →", "step through a run, or move a graph"),
    ("+ − 0 f", "zoom in, zoom out, original size, fit the window"),
    ("y", "copy the link"),
    ("c", "copy the replay command"),
    ("t", "light or dark"),
    ("Esc", "clear the selection"),
];

/// What stands in the head of a page.
pub fn meta(title: &str) -> Html {
    html! {
        meta charset="utf-8";
        meta name="viewport" content="width=device-width, initial-scale=1";
        meta name="color-scheme" content="light dark";
        title { (without_direction_marks(&html! { (title) })) " · Dacapo" }
        link rel="icon" href="data:,";
    }
}

/// The logo: the musical sign for a repeat.
pub fn brand() -> Html {
    html! {
        svg.logo width="22" height="22" viewBox="0 0 24 24" aria-hidden="true" {
            path d="M4 4v16M8 4v16M8 12h0" {}
            circle cx="13" cy="9" r="1.8" {}
            circle cx="13" cy="15" r="1.8" {}
            path d="M20 7a8 8 0 0 1 0 10" {}
        }
    }
}

/// The buttons of every page. The script shows them.
pub fn buttons() -> Html {
    html! {
        button.icon.zone type="button" data-do="zone" title="Change between UTC and local time" hidden { "UTC" }
        button.icon type="button" data-do="theme" title="Theme (t)" aria-label="Change between light and dark" hidden {
            svg width="18" height="18" viewBox="0 0 20 20" aria-hidden="true" {
                circle.ring cx="10" cy="10" r="7" {} path.half d="M10 3a7 7 0 0 1 0 14z" {}
            }
        }
        button.icon type="button" data-do="help" title="Keys (?)" aria-label="Show the keys" hidden { "?" }
    }
}

/// Renders the area for the script's messages, and the dialog that lists the keyboard shortcuts.
pub fn notice() -> Html {
    html! {
        div #notice role="status" aria-live="polite" {}
        dialog #keys aria-label="Keys" {
            h2 { "Keys" }
            (keys())
            form method="dialog" { button { "Close" } }
        }
    }
}

/// Renders the table of keyboard shortcuts.
pub fn keys() -> Html {
    html! {
        table.keys { tbody {
            @for (key, meaning) in SHORTCUTS {
                tr { th scope="row" { @for one in key.split(' ') { kbd { (one) } " " } } td { (meaning) } }
            }
        } }
    }
}

/// A figure with its name.
pub fn figure(name: &str, value: &str) -> Html {
    html! { div.figure { dt { (name) } dd { (value) } } }
}

/// Renders a time, with its day in a separate element.
pub fn time(time: WallTime) -> Html {
    let (day, clock) = day_and_clock(time);
    html! { time datetime={ (day) "T" (clock) "Z" } { span.day { (day) " " } (clock) } }
}

/// A drawing that opens fitted to the window. The script shows the buttons that zoom it.
pub fn zoomable(label: &str, drawing: &Html) -> Html {
    html! {
        div.zoom { @for (action, name, sign) in [("in", "Zoom in", "+"), ("out", "Zoom out", "−"), ("fit", "Fit the window", "Fit")] {
            button.icon type="button" data-do="zoom" value=(action) title=(name) aria-label=(name) hidden { (sign) }
        } }
        div.picture.fitted tabindex="0" role="group" aria-label=(label) { (drawing) }
    }
}

/// Escapes the characters that change the reading direction, so that no key can reverse a sentence. Attributes keep them,
/// so links and copied commands stay correct. Tags are easy to find, since templates escape `<` and `>` in text and attributes.
pub fn without_direction_marks(markup: &Html) -> Html {
    let is_mark = |letter| matches!(letter, '\u{61c}' | '\u{200e}' | '\u{200f}' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}');
    let markup = markup.clone().into_string();
    let (mut shown, mut is_in_tag) = (String::with_capacity(markup.len()), false);
    for letter in markup.chars() {
        is_in_tag = letter == '<' || (is_in_tag && letter != '>');
        if !is_in_tag && is_mark(letter) { shown.extend(letter.escape_unicode()) } else { shown.push(letter) }
    }
    Html::from_already_escaped(shown)
}

/// Whether a template has written nothing.
pub fn is_blank(markup: &Html) -> bool {
    markup.clone().into_string().is_empty()
}
