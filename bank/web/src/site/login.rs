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

/// Letters of a name that one logs in with.
const NAME_LETTERS: std::ops::RangeInclusive<usize> = 2..=20;
/// Letters of a password. The upper limit bounds the work of the hasher.
const PASSWORD_LETTERS: std::ops::RangeInclusive<usize> = 8..=200;
/// An unknown name and a wrong password get this one error.
const WRONG: &str = "Wrong name or password.";

/// Why somebody cannot log in or sign up.
struct LoginError {
    status: StatusCode,
    sentence: String,
}

impl LoginError {
    fn because(status: StatusCode, sentence: impl Into<String>) -> Self {
        Self { status, sentence: sentence.into() }
    }

    fn wait(wait: std::time::Duration) -> Self {
        let seconds = wait.as_secs() + 1;
        Self::because(StatusCode::TOO_MANY_REQUESTS, format!("Too many tries. Wait {seconds} seconds and try again."))
    }
}

impl From<VaultError> for LoginError {
    fn from(error: VaultError) -> Self {
        tracing::error!(%error, "the vault does not respond");
        let sentence = "The bank cannot look up its customers just now. Try again.";
        Self::because(StatusCode::SERVICE_UNAVAILABLE, sentence)
    }
}

pub(super) async fn sign_up(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    if let Err(refused) = visitor.vouch(&fields) {
        return refused.into_response();
    }
    let made = admit_new(&site, &visitor, &fields).await;
    enter(&site, &visitor, &fields, made, true).await
}

pub(super) async fn log_in(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    if let Err(refused) = visitor.vouch(&fields) {
        return refused.into_response();
    }
    let known = admit_known(&site, &visitor, &fields).await;
    enter(&site, &visitor, &fields, known, false).await
}

pub(super) async fn log_out(State(site): State<Arc<Site>>, visitor: Visitor, Form(fields): Form<Fields>) -> Response {
    if let Err(refused) = visitor.vouch(&fields) {
        return refused.into_response();
    }
    if let Err(error) = site.vault.end(visitor.secret.kept()).await {
        return responses::vault(&error);
    }
    site.left.send_modify(|left| *left += 1);
    responses::to("/")
}

/// A session under a secret that nobody had before, so that nobody can have prepared it.
async fn enter(
    site: &Site,
    visitor: &Visitor,
    fields: &Fields,
    who: Result<Person, LoginError>,
    is_new: bool,
) -> Response {
    let begun = match who {
        Ok(person) => site.vault.begin(&person.id).await.map_err(LoginError::from),
        Err(error) => Err(error),
    };
    match begun {
        Ok(secret) => {
            let mut response = responses::to("/");
            visitor::give(&mut response, &secret, site.config.is_secure);
            response
        }
        Err(error) => {
            let name = fields.get("name").map_or("", String::as_str);
            let welcome = Welcome { token: &visitor.secret.form_token(), name, wrong: Some(&error.sentence), is_new };
            let markup = page::welcome::page(&welcome, site.config.weather.as_ref());
            responses::page(error.status, visitor, site.config.is_secure, markup)
        }
    }
}

async fn admit_new(site: &Site, visitor: &Visitor, fields: &Fields) -> Result<Person, LoginError> {
    let text = |name: &str| fields.get(name).map_or("", String::as_str);
    let id = user_of(text("name")).ok_or_else(|| {
        let sentence = "Choose a name of 2 to 20 letters from a to z and digits, beginning with a letter.";
        LoginError::because(StatusCode::UNPROCESSABLE_ENTITY, sentence)
    })?;
    let password = typed::password(text("password"));
    let letters = password.chars().count();
    if !PASSWORD_LETTERS.contains(&letters) {
        let sentence = if letters > *PASSWORD_LETTERS.end() {
            "Choose a password of at most 200 letters."
        } else {
            "Choose a password of at least 8 letters, without spaces at its ends; a few words make a good one."
        };
        return Err(LoginError::because(StatusCode::UNPROCESSABLE_ENTITY, sentence));
    }
    site.sign_ups_of_address.take(&visitor.address.to_string(), site.now()).map_err(LoginError::wait)?;
    // Whoever signs up again under a name that was not finished shows its password: the tries are those of a log-in.
    site.log_ins_of_name.take(id.as_str(), site.now()).map_err(LoginError::wait)?;
    let taken = || LoginError::because(StatusCode::CONFLICT, format!("The name {id} is taken. Choose another one."));
    // Somebody who is called like another's id could be paid in their place.
    if site.vault.person(&id).await?.is_some_and(|other| other.name != id.as_str()) {
        return Err(taken());
    }
    let busy = || LoginError::because(StatusCode::SERVICE_UNAVAILABLE, "The bank is not responding. Try again.");
    let number = site.new_id().await?.ok_or_else(busy)?;
    let person = site.vault.sign_up(&number, id.as_str(), password).await?.ok_or_else(taken)?;
    make(site, &person).await?;
    Ok(person)
}

async fn admit_known(site: &Site, visitor: &Visitor, fields: &Fields) -> Result<Person, LoginError> {
    let text = |name: &str| fields.get(name).map_or("", String::as_str);
    let wrong = || LoginError::because(StatusCode::UNAUTHORIZED, WRONG);
    site.log_ins_of_address.take(&visitor.address.to_string(), site.now()).map_err(LoginError::wait)?;
    // What cannot be a name is treated as one that nobody has.
    let id = user_of(text("name")).unwrap_or_else(|| UserId::new("nobody-at-all").expect("can be an id"));
    site.log_ins_of_name.take(id.as_str(), site.now()).map_err(LoginError::wait)?;
    let as_typed: String = text("password").chars().take(*PASSWORD_LETTERS.end() + 1).collect();
    let password = typed::password(&as_typed);
    let mut person = site.vault.check(id.as_str(), password.clone()).await?;
    // Passwords that were kept as they were typed, spaces at their ends included, go on being right.
    if person.is_none() && as_typed != password {
        person = site.vault.check(id.as_str(), as_typed).await?;
    }
    let person = person.ok_or_else(wrong)?;
    make(site, &person).await?;
    Ok(person)
}

/// Whether the log holds the user. One that was restored lacks those who came after its backup.
fn is_in_log(site: &Site, id: &UserId) -> bool {
    site.ledger.read(|_, ledger| ledger.knows(id)).unwrap_or(true)
}

/// Makes a user who is logged in at the bank again, if its log does not hold them; says in a sentence why not.
pub(super) async fn remake(site: &Site, id: &UserId) -> Result<(), String> {
    if is_in_log(site, id) {
        return Ok(());
    }
    let made = async {
        match site.vault.person(id).await? {
            Some(person) => make(site, &person).await,
            None => Ok(()),
        }
    };
    made.await.map_err(|error: LoginError| error.sentence)
}

/// Makes the user at the bank, if that was not done before. Asked again, the bank makes nobody twice.
async fn make(site: &Site, person: &Person) -> Result<(), LoginError> {
    if person.is_made && is_in_log(site, &person.id) {
        return Ok(());
    }
    let ask = ServiceRequest {
        address: &site.services.users,
        path: "/users".to_owned(),
        body: json!({ "id": person.id, "name": person.name }),
        key: &person.claim,
        caller: &person.id,
    };
    match service_client::send(&ask).await.map(|answer| answer.status) {
        Some(200..300) => Ok(site.vault.made(&person.id).await?),
        Some(_) => {
            site.vault.give_back(person).await?;
            let sentence = "The bank could not make you a customer. Sign up again.";
            Err(LoginError::because(StatusCode::CONFLICT, sentence))
        }
        None => {
            let sentence = "The bank is not responding. Try again: the name stays yours.";
            Err(LoginError::because(StatusCode::SERVICE_UNAVAILABLE, sentence))
        }
    }
}

/// A name as it is kept. It holds neither "-" nor ".", so that what is made of it can be told apart.
fn user_of(name: &str) -> Option<UserId> {
    let name = typed::word(name).to_lowercase();
    let letters = name.bytes().all(|byte| byte.is_ascii_lowercase() || byte.is_ascii_digit());
    let begins = name.starts_with(|first: char| first.is_ascii_lowercase());
    (letters && begins && NAME_LETTERS.contains(&name.len())).then(|| UserId::new(name).ok()).flatten()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_name_is_a_word() {
        for (name, id) in [("Ada", Some("ada")), (" bob2 ", Some("bob2")), ("a", None), ("2b", None), ("a-b", None)] {
            assert_eq!(user_of(name).as_ref().map(UserId::as_str), id, "{name}");
        }
        for name in ["", "ünï", "a b", "aaaaaaaaaaaaaaaaaaaaa", "<script>"] {
            assert_eq!(user_of(name), None, "{name}");
        }
    }
}
