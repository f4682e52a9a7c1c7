//! The applications on which both the suite and the nightly campaigns run `sim --test`. Their sources are in `programs/`.

#![cfg(target_os = "linux")]

pub(crate) mod club;
pub(crate) mod compiled;
pub(crate) mod gallery;
pub(crate) mod guild;
pub(crate) mod jar;
pub(crate) mod kiosk;
pub(crate) mod lending_desk;
pub(crate) mod library;
pub(crate) mod own_server;
pub(crate) mod paper;
pub(crate) mod shelf;
pub(crate) mod society;
pub(crate) mod workers;
