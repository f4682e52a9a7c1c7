//! The cookies of customers. They are stored per service, as a browser stores them per site.

use std::{collections::BTreeMap, time::SystemTime};

use dacapo_core::ServiceName;
use dacapo_properties::Operation;

/// The cookies of all customers, by customer, service, path and name.
#[derive(Debug, Clone, Default)]
pub(super) struct Cookies(BTreeMap<(u32, ServiceName, String, String), Cookie>);

#[derive(Debug, Clone)]
struct Cookie {
    value: String,
    expires: Option<SystemTime>,
}

/// The parts of a request that determine its cookies.
#[derive(Debug, Clone, Copy)]
pub(super) struct Visit<'a> {
    pub(super) customer: u32,
    pub(super) service: &'a ServiceName,
    /// The path, which may include a query.
    pub(super) path: &'a str,
    pub(super) now: SystemTime,
}

impl<'a> Visit<'a> {
    pub(super) fn of(operation: &'a Operation, now: SystemTime) -> Self {
        Self { customer: operation.customer, service: &operation.service, path: &operation.path, now }
    }

    fn path(&self) -> &str {
        self.path.split('?').next().unwrap_or_default()
    }
}

impl Cookies {
    /// Stores the `Set-Cookie` headers of a response. `Domain` and `Secure` are ignored in a run.
    pub(super) fn store(&mut self, visit: Visit<'_>, headers: &[(String, String)]) {
        for (_, header) in headers.iter().filter(|(name, _)| name == "set-cookie") {
            let Ok(cookie) = cookie::Cookie::parse(header.as_str()) else { continue };
            let folder = visit.path().rsplit_once('/').map_or("", |(folder, _)| folder);
            let path = cookie.path().filter(|path| path.starts_with('/')).unwrap_or(folder).trim_end_matches('/');
            let expires = match cookie.max_age() {
                // The parser makes 0 of a negative age.
                Some(age) => visit.now.checked_add(age.unsigned_abs()),
                None => cookie.expires_datetime().map(SystemTime::from),
            };
            let key = (visit.customer, visit.service.clone(), path.to_owned(), cookie.name().to_owned());
            self.0.insert(key, Cookie { value: cookie.value().to_owned(), expires });
        }
    }

    /// The cookies for a request, each as `name=value`; those of longer paths first.
    pub(super) fn get(&self, visit: Visit<'_>) -> Vec<String> {
        let is_below = |folder: &str| {
            visit.path().strip_prefix(folder).is_some_and(|rest| rest.is_empty() || rest.starts_with('/'))
        };
        let own = self.0.iter().rev().filter(|((customer, service, path, _), cookie)| {
            (*customer, service) == (visit.customer, visit.service)
                && is_below(path)
                && cookie.expires.is_none_or(|at| at > visit.now)
        });
        own.map(|((.., name), cookie)| format!("{name}={}", cookie.value)).collect()
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    #[test]
    fn a_cookie_goes_back_to_its_service_and_path_until_it_expires() {
        let (shop, other, mut cookies) = (ServiceName::of("shop"), ServiceName::of("other"), Cookies::default());
        let at = |seconds: u64, path| Visit {
            customer: 1,
            service: &shop,
            path,
            now: SystemTime::UNIX_EPOCH + Duration::from_secs(seconds),
        };
        let set = |header: &str| [("set-cookie".to_owned(), header.to_owned())];
        cookies.store(at(10, "/login?to=/a/b"), &set("session=a=b; HttpOnly; Secure"));
        cookies.store(at(10, "/"), &set("step=1; path=/cart; Max-Age=5"));
        assert_eq!(cookies.get(at(11, "/cart/7")), ["step=1", "session=a=b"]);
        assert_eq!(cookies.get(at(11, "/cartoon")), ["session=a=b"]);
        assert_eq!(cookies.get(at(15, "/cart")), ["session=a=b"]);
        assert!(cookies.get(Visit { customer: 0, ..at(11, "/") }).is_empty());
        assert!(cookies.get(Visit { service: &other, ..at(11, "/") }).is_empty());
        for ending in [
            "Expires=Thu, 01 Jan 1970 00:00:01 GMT",
            "Expires=Thu, 01-Jan-1970 00:00:01 GMT",
            "Expires=Thursday, 01-Jan-70 00:00:01 GMT",
            "Max-Age=-1",
        ] {
            cookies.store(at(20, "/"), &set("session=\"a\"; Max-Age=99999999999999999999"));
            assert_eq!(cookies.get(at(20, "/")), ["session=\"a\""]);
            cookies.store(at(20, "/logout"), &set(&format!("session=; Path=/; {ending}")));
            assert!(cookies.get(at(20, "/")).is_empty(), "{ending}");
        }
    }
}
