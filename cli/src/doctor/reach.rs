//! Checks who can reach the bus, and what protects it: the port, the certificate, the tokens.

use std::{
    net::{TcpListener, TcpStream, ToSocketAddrs as _},
    time::Duration,
};

use dacapo_backends::{
    StoreReader,
    clock::SystemClock,
    location,
    server::names,
    tls::{Certificate, certificates, expiry},
};
use dacapo_core::{WallTime, hooks::Clock as _};
use dacapo_picture::calendar;

use super::{Finding, Health};
use crate::{serve, settings::Settings, token};

/// A certificate that expires sooner should be renewed.
const EXPIRY_DAYS_WARN: i64 = 14;

/// How long a collector may take to be reached.
const CONNECT_TIMEOUT: Duration = Duration::from_secs(1);

pub(super) fn check_exposure(settings: &Settings) -> Finding {
    match serve::check(settings) {
        Err(error) => Finding::new("guarded", Health::Bad, error.to_string()),
        Ok(()) if settings.listen.ip().is_loopback() => {
            Finding::new("guarded", Health::Good, format!("{} can be reached from this machine only", settings.listen))
        }
        Ok(()) if settings.tls.is_none() => {
            let sentence = format!("{} has no TLS: a proxy in front of it must do it", settings.listen);
            Finding::new("guarded", Health::Mind, sentence)
        }
        Ok(()) => Finding::new("guarded", Health::Good, format!("{} requires tokens, and has TLS", settings.listen)),
    }
}

pub(super) fn check_tokens(settings: &Settings) -> Finding {
    if !settings.auth {
        return Finding::new("tokens", Health::Good, "not required, unless `serve` gets --auth");
    }
    let Some(db) = settings.db.as_ref().filter(|db| db.exists() || location::is_address(db)) else {
        let sentence = "required, but there is no store yet; create it and a first token with `dacapo token new`";
        return Finding::new("tokens", Health::Mind, sentence);
    };
    let now = SystemClock::new().now().wall;
    match StoreReader::open(db).and_then(|mut reader| token::has_admin_token(&mut reader, now)) {
        Ok(true) => Finding::new("tokens", Health::Good, "required, and there is one that may administer"),
        Ok(false) => {
            let sentence = format!(
                "required, but none may administer; create one with `dacapo token new ops --administer --db {}`",
                location::shown(db)
            );
            Finding::new("tokens", Health::Bad, sentence)
        }
        Err(error) => Finding::new("tokens", Health::Bad, error.to_string()),
    }
}

pub(super) fn check_port(settings: &Settings) -> Finding {
    match TcpListener::bind(settings.listen) {
        Ok(_) => Finding::new("port", Health::Good, format!("{} is free", settings.listen)),
        Err(error) => {
            let sentence = format!("cannot listen at {}: {error}; is a bus running already?", settings.listen);
            Finding::new("port", Health::Mind, sentence)
        }
    }
}

pub(super) fn check_certificate(settings: &Settings) -> Finding {
    let Some((chain, key)) = &settings.tls else {
        return Finding::new("certificate", Health::Good, "none is set");
    };
    let read = Certificate::read(chain, key).and_then(|_| certificates(chain));
    let expires = match read {
        Err(error) => return Finding::new("certificate", Health::Bad, error.to_string()),
        Ok(certificates) => certificates.iter().filter_map(expiry).min(),
    };
    let Some(expires) = expires else {
        let sentence = format!("{} has no expiry date", chain.display());
        return Finding::new("certificate", Health::Mind, sentence);
    };
    let now = (SystemClock::new().now().wall.0 / 1_000_000) as i64;
    let days = (expires - now).div_euclid(86_400);
    let until = calendar::show(WallTime(u64::try_from(expires).unwrap_or_default().saturating_mul(1_000_000)));
    let (health, sentence) = match days {
        ..0 => (Health::Bad, format!("expired {until}; renew it")),
        0..EXPIRY_DAYS_WARN => (Health::Mind, format!("expires {until}, in {days} days; renew it")),
        _ => (Health::Good, format!("expires {until}, in {days} days")),
    };
    Finding::new("certificate", health, sentence)
}

pub(super) fn check_origins(settings: &Settings) -> Finding {
    if let Some(error) = settings.hosts.iter().find_map(|text| names::host(text).err()) {
        return Finding::new("pages", Health::Bad, format!("hosts: {error}"));
    }
    if settings.cors.is_empty() {
        return Finding::new("pages", Health::Good, "web pages of other origins may not call the bus");
    }
    if let Some(error) = settings.cors.iter().find_map(|text| names::origin(text).err()) {
        return Finding::new("pages", Health::Bad, error.to_string());
    }
    let sentence =
        format!("web pages of {} may call the bus, with the rights of their visitors", settings.cors.join(", "));
    Finding::new("pages", if settings.auth { Health::Good } else { Health::Mind }, sentence)
}

pub(super) fn check_collector(settings: &Settings) -> Finding {
    let Some(url) = &settings.otlp else {
        return Finding::new("collector", Health::Good, "none is set; no spans are sent");
    };
    if let Err(error) = serve::parse_collector(url) {
        return Finding::new("collector", Health::Bad, error.to_string());
    }
    let authority = url.trim_start_matches("http://").trim_end_matches('/');
    let reached = authority
        .to_socket_addrs()
        .is_ok_and(|mut addresses| addresses.any(|at| TcpStream::connect_timeout(&at, CONNECT_TIMEOUT).is_ok()));
    if reached {
        Finding::new("collector", Health::Good, format!("{url} accepts connections"))
    } else {
        let sentence = format!("cannot reach {url}; spans are dropped until it is back, everything else works");
        Finding::new("collector", Health::Mind, sentence)
    }
}
