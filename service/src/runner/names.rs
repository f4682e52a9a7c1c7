//! The default name of an instance.
//!
//! It must be unique among the instances of the service, on all hosts. And a restarted process should get the same name
//! again: the bus then knows that the old process is gone, and redelivers its events at once. With a new name, it waits
//! until the grace period of the old process is over.
//!
//! So the name is the host name and the lowest number that no other process of this service uses on this host:
//! `alpha-1`, `alpha-2`.
//!
//! On Linux, a process reserves its number with an abstract Unix socket, which the kernel closes when the process ends.
//! These sockets belong to a network namespace, so containers that share the network and the name of their host do not
//! get the same number. Other systems have no such sockets, and use the process id instead.

use dacapo_core::{InstanceName, ServiceName, digest::digest_of};

/// The highest number that is tried. It is the default limit of instances per service.
const NUMBER_MAX: u32 = 256;

/// The longest host name that leaves room for a hyphen and a number of 10 digits.
const HOST_BYTES_MAX: usize = InstanceName::BYTES_MAX - 11;

/// How much of a longer host name is kept, before a hyphen and a hash of all of it in 16 hex digits.
const HOST_BYTES_KEPT: usize = HOST_BYTES_MAX - 17;

/// An instance name that is reserved until this is dropped.
pub struct Claimed {
    /// The name.
    pub name: InstanceName,
    _held: Option<held::Number>,
}

impl Claimed {
    /// Reserves the first name that is free.
    pub fn of(service: &ServiceName) -> Self {
        let host = shorten(&host());
        let free = (1..=NUMBER_MAX).find_map(|number| Some((number, held::Number::take(service, number)?)));
        // If no number can be reserved, the process id takes its place.
        let (number, held) = free.map_or_else(|| (std::process::id(), None), |(number, held)| (number, Some(held)));
        Self { name: InstanceName::of(format!("{host}-{number}")), _held: held }
    }
}

/// Shortens a long host name. Two names with the same beginning stay different.
fn shorten(host: &str) -> String {
    let host: String = host.trim().chars().filter(|character| !character.is_control()).collect();
    if host.len() <= HOST_BYTES_MAX {
        return if host.is_empty() { "instance".to_owned() } else { host };
    }
    let end = (0..=HOST_BYTES_KEPT).rev().find(|end| host.is_char_boundary(*end)).unwrap_or_default();
    format!("{}-{:016x}", &host[..end], digest_of(0, &host))
}

#[cfg(unix)]
fn host() -> String {
    rustix::system::uname().nodename().to_string_lossy().into_owned()
}

#[cfg(not(unix))]
fn host() -> String {
    std::env::var("COMPUTERNAME").unwrap_or_default()
}

#[cfg(target_os = "linux")]
mod held {
    use std::os::{
        linux::net::SocketAddrExt as _,
        unix::net::{SocketAddr, UnixDatagram},
    };

    use dacapo_core::ServiceName;

    /// A number that is reserved until this is dropped.
    pub(super) struct Number {
        _socket: UnixDatagram,
    }

    impl Number {
        /// None if another process has reserved it.
        pub(super) fn take(service: &ServiceName, number: u32) -> Option<Self> {
            let address = SocketAddr::from_abstract_name(format!("dacapo/{service}/{number}")).ok()?;
            Some(Self { _socket: UnixDatagram::bind_addr(&address).ok()? })
        }
    }
}

#[cfg(not(target_os = "linux"))]
mod held {
    use dacapo_core::ServiceName;

    /// Numbers cannot be reserved on this system.
    pub(super) enum Number {}

    impl Number {
        pub(super) fn take(_: &ServiceName, _: u32) -> Option<Self> {
            None
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    #[cfg(target_os = "linux")]
    fn a_name_is_unique_until_its_process_ends_and_is_then_used_again() {
        let service = ServiceName::of(format!("names-{}", std::process::id()));
        let (one, other) = (Claimed::of(&service), Claimed::of(&service));
        assert!(
            one.name.as_str().ends_with("-1") && other.name.as_str().ends_with("-2"),
            "{} {}",
            one.name,
            other.name
        );
        let name = one.name.clone();
        drop(one);
        assert_eq!(Claimed::of(&service).name, name);
    }

    #[test]
    fn long_host_names_are_shortened_and_stay_different() {
        let long = |end: &str| shorten(&format!("{}{end}", "ä".repeat(40)));
        assert_ne!(long("a"), long("b"));
        InstanceName::new(format!("{}-{}", long("a"), u32::MAX)).expect("fits");
        assert_eq!(shorten("alpha\n"), "alpha");
    }
}
