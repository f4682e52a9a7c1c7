//! The page for visitors who are not logged in: an introduction, and the forms to sign up and log in.

use maud::{Html, html};

use super::frame;
use crate::chaos::ChaosStatus;

/// The contents of the forms.
pub(crate) struct Welcome<'a> {
    /// The CSRF token of forms.
    pub(crate) token: &'a str,
    /// The name that was entered in the last attempt.
    pub(crate) name: &'a str,
    /// Why that attempt failed.
    pub(crate) wrong: Option<&'a str>,
    /// Whether that attempt was a sign-up.
    pub(crate) is_new: bool,
}

/// The page.
pub(crate) fn page(welcome: &Welcome<'_>, chaos: Option<&ChaosStatus>) -> Html {
    let body = html! {
        div.welcome {
            section.pitch {
                h1 { "A demonstration bank on an event bus" }
                p { "Every payment is an event that never changes. Balances are computed from these events, "
                    "and stay correct when services crash or connections break." }
                ul.plain {
                    li { "Open accounts, deposit money, pay each other: both sides see it at once." }
                    li { "Every payment is accepted or rejected, with the reason." }
                }
            }
            section.doors {
                (form(welcome, true))
                (form(welcome, false))
            }
        }
    };
    frame::page("Welcome", &frame::Head { user: None, token: welcome.token, chaos, viewer: None }, &body)
}

/// The form to sign up if `is_new`, or else the one to log in.
fn form(welcome: &Welcome<'_>, is_new: bool) -> Html {
    let (action, title, id) = if is_new { ("/sign-up", "Sign up", "new") } else { ("/log-in", "Log in", "known") };
    let wrong = welcome.wrong.filter(|_| welcome.is_new == is_new);
    let name = if wrong.is_some() { welcome.name } else { "" };
    html! {
        form.card.entry-form action=(action) method="post" {
            h2 { (title) }
            @if let Some(wrong) = wrong { p.wrong role="alert" { (wrong) } }
            input type="hidden" name="token" value=(welcome.token);
            label for={ (id) "-name" } { "Name" }
            input id={ (id) "-name" } name="name" value=(name) required minlength="2" maxlength="20"
                autocomplete="username" autocapitalize="none" spellcheck="false"
                aria-invalid=[wrong.map(|_| "true")];
            label for={ (id) "-password" } { "Password" }
            input id={ (id) "-password" } name="password" type="password" required minlength=[is_new.then_some("8")]
                autocomplete=(if is_new { "new-password" } else { "current-password" })
                aria-describedby=[is_new.then_some("new-hint")];
            @if is_new { p #new-hint .hint { "From 8 to 200 characters. Several words are a good password." } }
            button.primary type="submit" { (title) }
        }
    }
}
