//! Signing up, logging in, logging out.

use std::sync::Arc;

use axum::{
    Form,
    extract::State,
    http::StatusCode,
    response::{IntoResponse as _, Response},
};
use dacapo_bank::ids::UserId;
use serde_json::json;

use super::{
    Site, responses,
    visitor::{self, Visitor},
};
use crate::{
    actions::Fields,
    page::{self, welcome::Welcome},
    service_client::{self, ServiceRequest},
    typed,
    vault::{Person, VaultError},
};

/// The allowed length of a user's name.
const NAME_LENGTH: std::ops::RangeInclusive<usize> = 2..=20;
/// The allowed length of a password. The upper limit bounds the work of the hasher.
const PASSWORD_LENGTH: std::ops::RangeInclusive<usize> = 8..=200;
/// An unknown name and a wrong password get this one error.
const WRONG_LOGIN: &str = "Wrong name or password.";

/// Why somebody cannot log in or sign up.
struct LoginError {
    status: StatusCode,
    sentence: String,
}

impl LoginError {
    fn new(status: StatusCode, sentence: impl Into<String>) -> Self {
        Self { status, sentence: sentence.into() }
    }

    fn rate_limited(wait: std::time::Duration) -> Self {
        let seconds = wait.as_secs() + 1;
        Self::new(StatusCode::TOO_MANY_REQUESTS, format!("Too many tries. Wait {seconds} seconds and try again."))
    }
}

impl From<VaultError> for LoginError {
    fn from(error: VaultError) -> Self {
        tracing::error!(%error, "the vault does not respond");
        let sentence = "The bank cannot look up its customers just now. Try again.";
        Self::new(StatusCode::SERVICE_UNAVAILABLE, sentence)
    }
}

pub(super) async fn sign_up(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    if let Err(refused) = visitor.check_csrf(&fields) {
        return refused.into_response();
    }
    let person = register(&site, &visitor, &fields).await;
    start_session(&site, &visitor, &fields, person, true).await
}

pub(super) async fn log_in(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    if let Err(refused) = visitor.check_csrf(&fields) {
        return refused.into_response();
    }
    let person = authenticate(&site, &visitor, &fields).await;
    start_session(&site, &visitor, &fields, person, false).await
}

pub(super) async fn log_out(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    if let Err(refused) = visitor.check_csrf(&fields) {
        return refused.into_response();
    }
    if let Err(error) = site.vault.end_session(visitor.secret.session_hash()).await {
        return responses::vault_failed(&error);
    }
    site.sessions_ended.send_modify(|left| *left += 1);
    responses::redirect("/")
}

/// Starts a session under a new secret, which prevents session fixation. After an error it shows the form again.
async fn start_session(
    site: &Site,
    visitor: &Visitor,
    fields: &Fields,
    who: Result<Person, LoginError>,
    is_sign_up: bool,
) -> Response {
    let session = match who {
        Ok(person) => site.vault.begin_session(&person.id).await.map_err(LoginError::from),
        Err(error) => Err(error),
    };
    match session {
        Ok(secret) => {
            let mut response = responses::redirect("/");
            visitor::set_cookie(&mut response, &secret, site.config.is_secure);
            response
        }
        Err(error) => {
            let name = fields.get("name").map_or("", String::as_str);
            let welcome =
                Welcome { token: &visitor.secret.form_token(), name, wrong: Some(&error.sentence), is_new: is_sign_up };
            let markup = page::welcome::page(&welcome, site.config.weather.as_ref());
            responses::page(error.status, visitor, site.config.is_secure, markup)
        }
    }
}

async fn register(site: &Site, visitor: &Visitor, fields: &Fields) -> Result<Person, LoginError> {
    let text = |name: &str| fields.get(name).map_or("", String::as_str);
    // The name has the type of an id, but the user's id is a new one, such as `c101`.
    let name = parse_name(text("name")).ok_or_else(|| {
        let sentence = "Choose a name of 2 to 20 letters from a to z and digits, beginning with a letter.";
        LoginError::new(StatusCode::UNPROCESSABLE_ENTITY, sentence)
    })?;
    let password = typed::password(text("password"));
    let letters = password.chars().count();
    if !PASSWORD_LENGTH.contains(&letters) {
        let sentence = if letters > *PASSWORD_LENGTH.end() {
            "Choose a password of at most 200 letters."
        } else {
            "Choose a password of at least 8 letters, without spaces at its ends; a few words make a good one."
        };
        return Err(LoginError::new(StatusCode::UNPROCESSABLE_ENTITY, sentence));
    }
    site.sign_ups_of_address.take(&visitor.address.to_string(), site.now()).map_err(LoginError::rate_limited)?;
    // Repeating an unfinished sign-up checks that name's password, so it also counts as a log-in attempt.
    site.log_ins_of_name.take(name.as_str(), site.now()).map_err(LoginError::rate_limited)?;
    let taken = || LoginError::new(StatusCode::CONFLICT, format!("The name {name} is taken. Choose another one."));
    if site.is_id_of_another(&name).await? {
        return Err(taken());
    }
    let busy = || LoginError::new(StatusCode::SERVICE_UNAVAILABLE, "The bank is not responding. Try again.");
    let id = site.new_id().await?.ok_or_else(busy)?;
    let person = site.vault.sign_up(&id, name.as_str(), password).await?.ok_or_else(taken)?;
    create_user(site, &person).await?;
    Ok(person)
}

async fn authenticate(site: &Site, visitor: &Visitor, fields: &Fields) -> Result<Person, LoginError> {
    let text = |name: &str| fields.get(name).map_or("", String::as_str);
    let wrong = || LoginError::new(StatusCode::UNAUTHORIZED, WRONG_LOGIN);
    site.log_ins_of_address.take(&visitor.address.to_string(), site.now()).map_err(LoginError::rate_limited)?;
    // An invalid name is treated like an unknown one.
    let id = parse_name(text("name")).unwrap_or_else(|| UserId::new("nobody-at-all").expect("can be an id"));
    site.log_ins_of_name.take(id.as_str(), site.now()).map_err(LoginError::rate_limited)?;
    // One letter beyond the limit makes a password wrong. Normalising comes first, because it shortens the text.
    let bounded = |text: &str| text.chars().take(*PASSWORD_LENGTH.end() + 1).collect::<String>();
    let as_typed = bounded(text("password"));
    let password = bounded(&typed::password(text("password")));
    let mut person = site.vault.authenticate(id.as_str(), password.clone()).await?;
    // Passwords that were stored exactly as typed, with spaces at their ends, stay valid.
    if person.is_none() && as_typed != password {
        person = site.vault.authenticate(id.as_str(), as_typed).await?;
    }
    let person = person.ok_or_else(wrong)?;
    create_user(site, &person).await?;
    Ok(person)
}

/// Whether the log has the user. A restored log lacks the users who signed up after its backup. While the ledger is being
/// rebuilt, the user is assumed to be there.
fn is_in_log(site: &Site, id: &UserId) -> bool {
    site.ledger.read(|_, ledger| ledger.knows(id)).unwrap_or(true)
}

/// Creates a logged-in user at the bank again, if the log lacks that user. The error is a sentence for the page.
pub(super) async fn ensure_in_log(site: &Site, id: &UserId) -> Result<(), String> {
    if is_in_log(site, id) {
        return Ok(());
    }
    let created = async {
        match site.vault.by_id(id).await? {
            Some(person) => create_user(site, &person).await,
            None => Ok(()),
        }
    };
    created.await.map_err(|error: LoginError| error.sentence)
}

/// Creates the user at the bank, unless that is done. The request is idempotent.
async fn create_user(site: &Site, person: &Person) -> Result<(), LoginError> {
    if person.is_created && is_in_log(site, &person.id) {
        return Ok(());
    }
    let request = ServiceRequest {
        address: &site.services.users,
        path: "/users".to_owned(),
        body: json!({ "id": person.id, "name": person.name }),
        key: &person.request_key,
        caller: &person.id,
    };
    match service_client::send(&request).await.map(|answer| answer.status) {
        Some(200..300) => Ok(site.vault.mark_created(&person.id).await?),
        Some(_) => {
            site.vault.release_name(person).await?;
            let sentence = "The bank could not make you a customer. Sign up again.";
            Err(LoginError::new(StatusCode::CONFLICT, sentence))
        }
        None => {
            let sentence = "The bank is not responding. Try again: the name stays yours.";
            Err(LoginError::new(StatusCode::SERVICE_UNAVAILABLE, sentence))
        }
    }
}

/// Normalises and validates a name. It has neither "-" nor ".", so that ids that are built from it are unambiguous.
fn parse_name(name: &str) -> Option<UserId> {
    let name = typed::word(name).to_lowercase();
    let has_valid_chars = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    let is_letter_first = name.starts_with(|first: char| first.is_ascii_lowercase());
    (has_valid_chars && is_letter_first && NAME_LENGTH.contains(&name.len())).then(|| UserId::new(name).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_word() {
        for (name, id) in [("Ada", Some("ada")), (" bob2 ", Some("bob2")), ("a", None), ("2b", None), ("a-b", None)] {
            assert_eq!(parse_name(name).as_ref().map(UserId::as_str), id, "{name}");
        }
        for name in ["", "ünï", "a b", "aaaaaaaaaaaaaaaaaaaaa", "<script>"] {
            assert_eq!(parse_name(name), None, "{name}");
        }
    }
}
