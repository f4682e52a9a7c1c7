//! Moves money through the provider, and finds out whether it has moved.

use std::time::Duration;

use dacapo_service::typed::prelude::*;
use serde::de::DeserializeOwned;
use serde_json::json;

use crate::events::Cents;

pub const NAME: &str = "provider";
pub const KEY_LIFETIME: Option<Duration> = Some(Duration::from_secs(24 * 3600));

/// What travels with a call, and comes back with its outcome.
#[derive(Serialize, Deserialize)]
struct Errand<T> {
    reference: String,
    settlings: u32,
    purpose: T,
}

#[derive(Deserialize)]
struct Settled {
    made: bool,
}

pub enum Verdict<T> {
    Made(T),
    NotMade(T),
    /// This call will tell.
    Unknown(Box<Call>),
}

pub fn movement(path: &str, reference: String, amount: Cents, target: &str, purpose: impl Serialize) -> Call {
    let call = Call::post(NAME, path).json(&json!({ "reference": reference, "amount": amount, "target": target }));
    call.idempotency_key(&reference).retry_on(409).retry_on(422).about(&Errand { reference, settlings: 0, purpose })
}

pub fn verdict<T: Serialize + DeserializeOwned>(outcome: &Outcome) -> Result<Verdict<T>, Stop> {
    let mut errand: Errand<T> = outcome.about.to()?;
    let made = match outcome.effect() {
        Effect::Done if errand.settlings > 0 => outcome.json().ok().map(|Settled { made }| made),
        Effect::Done => Some(true),
        Effect::Refused if errand.settlings == 0 => Some(false),
        _ => None,
    };
    Ok(match made {
        Some(true) => Verdict::Made(errand.purpose),
        Some(false) => Verdict::NotMade(errand.purpose),
        None => {
            // Settling twice does no harm, and a fresh key gets past an error that the provider has stored.
            errand.settlings += 1;
            let key = format!("settle:{}:{}", errand.settlings, errand.reference);
            let call = Call::post(NAME, "/settle").json(&json!({ "reference": errand.reference }));
            Verdict::Unknown(Box::new(call.idempotency_key(key).about(&errand)))
        }
    })
}
