//! Tells a repeat of a request from another request with the same idempotency key, and responds to both from the log.

use std::fmt;

use dacapo_core::{
    Attributes, Event, json,
    marks::instance as marks,
    personal::{FORGOTTEN, annex},
    planted::Bug,
    recorded::{Answered, ExpiredRepeat, Recorded},
};
use serde::{Deserialize, Serialize};

use super::{OpenRequest, REQUEST_ANSWERED};
use crate::{
    instance::{AnyInstance, ids::RequestIdentity},
    service::{Request, Response},
};

const OTHER_USER: &str = "this Idempotency-Key was used with other credentials, so this request has no effect; if the earlier \
    request was yours, it may have taken effect, so check its outcome before you send it again";

const OTHER_CONTENTS: &str =
    "this Idempotency-Key was used with another request; use a new one for each different request";

/// The headers of a request that only the instance sees, and no route.
#[derive(Clone, Default)]
pub struct RequestHeaders {
    /// The trace that its events belong to.
    pub(crate) trace: Attributes,
    /// What identifies its user, unless it names a caller.
    pub(crate) credentials: Option<String>,
}

impl fmt::Debug for RequestHeaders {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("RequestHeaders").field("trace", &self.trace).finish_non_exhaustive()
    }
}

/// The data of a `RequestAnswered` event.
#[derive(Debug, Serialize, Deserialize)]
pub(super) struct RequestAnswered {
    /// The hash of the request's content. It detects a different request with the same idempotency key.
    hash: String,
    /// The same with the secrets, if there are any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    secret_hash: Option<String>,
    /// The same with canonical JSON and exact numbers, if the others do not cover just that. It takes their place.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    sent_hash: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    user_hash: Option<String>,
    status: u16,
    body: String,
    /// A record of the request itself. A retry is answered without it.
    #[serde(skip_deserializing, skip_serializing_if = "Option::is_none")]
    request: Option<Recorded>,
}

impl AnyInstance {
    /// Builds what the log keeps of a request and its response.
    pub(super) fn answered(
        &self,
        open: &OpenRequest,
        identity: &RequestIdentity,
        response: &Response,
        request: Option<Recorded>,
    ) -> RequestAnswered {
        let hash = self.digest_without_secrets(&open.request);
        let secret_hash = self.secret_hash(&open.request, identity, &hash, response);
        let expire = self.digests_expire();
        let body = canonical_body(&open.request);
        let is_covered = body == open.request.body && secret_hash.is_none();
        let sent_hash = (expire && !is_covered).then(|| sent_hash(identity, &open.request, &body));
        let user_hash = user_hash(identity, open).filter(|_| expire);
        let (status, body) = (response.status, response.body.clone());
        RequestAnswered { hash, secret_hash, sent_hash, user_hash, status, body, request }
    }

    /// Warns once that an older bus keeps no digest of a request's user.
    pub(super) fn warn_if_users_are_not_kept(&mut self, headers: &RequestHeaders) {
        if headers.credentials.is_some()
            && !self.digests_expire()
            && !std::mem::replace(&mut self.requests.has_warned_of_bus, true)
        {
            tracing::warn!(
                "the bus is too old to keep who has sent a request, so another user may get its response; upgrade it"
            );
        }
    }

    /// An older bus would keep `sent_hash` and `user_hash` for ever. Without a session, the safer guess is that users are compared.
    fn digests_expire(&self) -> bool {
        self.connection.session().is_none_or(|session| session.welcome.annex_version >= Some(annex::VERSION))
    }

    /// Returns the stored response if the request is a repeat of the one in `record`, or else what it gets instead.
    fn stored_response(
        &self,
        open: &OpenRequest,
        identity: &RequestIdentity,
        record: &Event,
    ) -> Result<Response, Response> {
        let stored =
            record.data.to::<RequestAnswered>().ok().filter(|_| record.event_type.as_str() == REQUEST_ANSWERED);
        let Some(stored) = stored else {
            return Err(Response::error(
                500,
                "a foreign event stands where the answer belongs; use another Idempotency-Key",
            ));
        };
        if record.attributes.get(FORGOTTEN).is_some() {
            return self.response_without_contents(record, &stored);
        }
        if stored.user_hash.is_some() && stored.user_hash != user_hash(identity, open) {
            return Err(Response::error(422, OTHER_USER));
        }
        if !self.has_same_contents(&stored, identity, &open.request) {
            return Err(Response::error(422, OTHER_CONTENTS));
        }
        Ok(Response { status: stored.status, body: stored.body, position: Some(record.position) })
    }

    fn has_same_contents(&self, stored: &RequestAnswered, identity: &RequestIdentity, request: &Request) -> bool {
        if let Some(hash) = &stored.sent_hash {
            return *hash == sent_hash(identity, request, &canonical_body(request));
        }
        let has_hash = stored.hash == identity.hash
            || self.is_digest_of(request, &stored.hash)
            || self.is_digest_of(&Request { body: canonical_body(request), ..request.clone() }, &stored.hash);
        has_hash && stored.secret_hash.as_ref().is_none_or(|it| *it == identity.secret_hash(request))
    }

    /// The response to a request whose record has lost its contents. The two requests cannot be compared any more. If a person was
    /// forgotten, it is the first status alone. After an expiry it may well be another request, and a secret or the user may differ.
    fn response_without_contents(&self, record: &Event, stored: &RequestAnswered) -> Result<Response, Response> {
        let position = Some(record.position);
        let has_expired = record.attributes.get(annex::ABSENCE).is_some();
        let is_doubtful = has_expired || stored.secret_hash.is_some() || stored.user_hash.is_some();
        if is_doubtful && !self.config.planted.is(Bug::ExpiredRequestSucceeds) {
            let body = ExpiredRepeat::of(&Answered::of(record).unwrap_or_default());
            return Err(Response { position, ..Response::json(ExpiredRepeat::STATUS, &body) });
        }
        Ok(Response { position, ..Response::json(stored.status, &serde_json::json!({ FORGOTTEN: true })) })
    }

    /// Responds to a request whose idempotency key has this record in the log.
    pub(super) fn respond_from_log(&mut self, id: u64, record: &Event) {
        let open = &self.requests.open[&id];
        let Some(identity) = &open.identity else { return };
        match self.stored_response(open, identity, record) {
            Ok(response) => {
                self.mark(marks::REQUEST_FROM_LOG);
                self.respond_as(id, response, true);
            }
            Err(refusal) => self.respond(id, refusal),
        }
    }
}

/// The body without spaces and with its members in order, if it is JSON, or else as it is.
fn canonical_body(request: &Request) -> String {
    json::Value::of(&request.body).map_or_else(|| request.body.clone(), |body| body.to_string())
}

fn sent_hash(identity: &RequestIdentity, request: &Request, canonical_body: &str) -> String {
    identity.salted_hash(&serde_json::json!([request.parameters, canonical_body]).to_string())
}

fn user_hash(identity: &RequestIdentity, open: &OpenRequest) -> Option<String> {
    let credentials = open.headers.credentials.as_ref().filter(|_| open.request.caller.is_none())?;
    Some(identity.salted_hash(credentials))
}
