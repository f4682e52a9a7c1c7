//! One application behind several kinds of servers, and with several kinds of connections to its store.

use crate::support::{
    programs::{has_redis, python},
    trial::{Trial, printed},
};

pub(crate) const SHOUT: &str = "curl -fsS -X POST app/shout && curl -fsS app/text";

/// The two routes that conflict are not adjacent, so only a hold brings them together.
pub(crate) const SHOUT_AND_APPEND: &str = "curl -fsS -X POST 'app/{shout,visit,append}' && curl -fsS app/text";

pub(crate) const NOT_RACED: &str = "not raced: app took one request at a time";

pub(crate) fn system(server: &str, store: &str, keys: &str) -> Option<Trial> {
    let trial = Trial::of(&format!("meetings-{server}-{store}-{}", keys.len()));
    let app = format!("command: {} -SB workers.py {server} {store}, x-dacapo: {{ {keys} }}", python()?);
    let services = if store.contains("sqlite") {
        format!("app: {{ {app} }}")
    } else {
        has_redis().then(|| format!("app: {{ {app}, depends_on: [redis] }}, redis: {{ image: redis }}"))?
    };
    trial.write("workers.py", include_str!("../../programs/workers.py"));
    trial.write("compose.yaml", &format!("services: {{ {services} }}"));
    Some(trial)
}

pub(crate) fn sim(trial: &Trial, test: &str, flags: &[&str]) -> (i32, String) {
    printed(trial, &[&["sim", "--no-shrink", "--profile", "calm", "--test", test], flags].concat())
}
