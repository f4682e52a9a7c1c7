//! The store itself, on one server.

use dacapo_backends::{
    cluster::{Blocking, cases},
    postgres::{Address, Postgres},
};
use dacapo_core::store::StoreError;
use dacapo_properties::conformance;

use crate::servers::Server;

pub(crate) fn open(url: &str) -> Result<Blocking<Postgres>, StoreError> {
    let address = Address::parse(url)?;
    Blocking::open(async move { Postgres::open(&address).await })
}

/// `DACAPO_POSTGRES_URL` names an empty database to try in place of a new server: another engine, or a pooler.
#[test]
fn it_conforms_and_fences() {
    let named = std::env::var("DACAPO_POSTGRES_URL").ok();
    let server = if named.is_some() { None } else { Server::start().inspect(|server| server.set("fsync", "off")) };
    let Some(url) = named.or(server.as_ref().map(Server::url)) else { return };
    let (mut number, mark) = (0, if url.contains('?') { '&' } else { '?' });
    let mut make = || {
        number += 1;
        open(&format!("{url}{mark}log=case-{number}")).expect("opens")
    };
    cases::check(&mut make);
    conformance::check(&mut || Box::new(make()));
}
