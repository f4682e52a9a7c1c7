//! The frame of every page: head, header, injected faults, footer.

use dacapo_picture::frame::brand;
use maud::{DOCTYPE, Html, html};

use crate::{chaos::ChaosStatus, site::User};

/// The data that the frame shows.
#[derive(Default)]
pub(super) struct Head<'a> {
    /// The user who is logged in.
    pub(super) user: Option<&'a User>,
    /// The CSRF token of forms.
    pub(super) token: &'a str,
    /// The injected faults, with `--chaos`.
    pub(super) chaos: Option<&'a ChaosStatus>,
    /// The URL of the operator's viewer.
    pub(super) viewer: Option<&'a str>,
}

/// A whole page.
pub(super) fn page(title: &str, head: &Head<'_>, body: &Html) -> Html {
    html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                meta name="color-scheme" content="light dark";
                title { (title) " · Da Capo Bank" }
                link rel="icon" href="data:,";
                link rel="stylesheet" href="/bank.css";
                script type="module" src="/bank.js" {}
            }
            body {
                a.skip href="#main" { "Skip to the content" }
                header.top {
                    a.brand href="/" { (brand()) "Da Capo Bank" }
                    span.grow {}
                    @if head.user.is_some() {
                        span #line .line role="status" hidden { span.dot aria-hidden="true" {} span data-f="line" {} }
                    }
                    @if let Some(user) = head.user { span.who { (user.name) } }
                    button.icon type="button" data-do="theme" title="Theme (t)" aria-label="Change between light and dark" hidden {
                        svg width="18" height="18" viewBox="0 0 20 20" aria-hidden="true" {
                            circle.ring cx="10" cy="10" r="7" {} path.half d="M10 3a7 7 0 0 1 0 14z" {}
                        }
                    }
                    @if head.user.is_some() {
                        button.icon type="button" data-do="keys" title="Keys (?)" aria-label="Show the keys" hidden { "?" }
                        form action="/log-out" method="post" {
                            input type="hidden" name="token" value=(head.token);
                            button type="submit" { "Log out" }
                        }
                    }
                }
                @if let Some(weather) = head.chaos { (chaos_bar(weather, head.token)) }
                main #main tabindex="-1" { (body) }
                footer.foot {
                    span { "A demonstration: the money is not real." }
                    @if let Some(viewer) = head.viewer { p.operator {
                        "Not for customers: " a #viewer href=(viewer) target="_blank" rel="noopener" { "the operator's viewer" }
                        " shows everybody's accounts. A real bank lets only its staff in."
                    } }
                }
            }
        }
    }
}

/// The bar that shows the injected faults, with buttons to inject others.
fn chaos_bar(weather: &ChaosStatus, token: &str) -> Html {
    let report = weather.now();
    let audit = if report.audit.is_empty() { "not audited yet" } else { &report.audit };
    html! {
        aside #weather .weather aria-label="Faults" data-sound=(report.sound) {
            strong { "Fault injection" }
            span.fault data-f="sentence" role="log" {
                @if report.sentence.is_empty() { "no fault yet" } @else { (report.sentence) }
            }
            span.audit data-f="audit" { (audit) }
            form action="/chaos/destroy" method="post" data-deed="destroy" {
                input type="hidden" name="token" value=(token);
                button.small type="submit" { "Delete all state" }
            }
            form action="/chaos/hold" method="post" data-deed="hold" {
                input type="hidden" name="token" value=(token);
                button.small type="submit" { "Pause or resume payments" }
            }
        }
    }
}
