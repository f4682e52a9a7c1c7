//! Reports the handlers and routes that were never called. A type that several services wait for is reported once.

use std::collections::BTreeMap;

use dacapo_core::{EventType, ServiceName};

const HANDLER_OF: &str = "the handler of ";
const FOR: &str = " for ";

/// The name under which a run records whether this handler was called.
pub(super) fn handler(service: &ServiceName, taken: &EventType) -> String {
    format!("{HANDLER_OF}{service}{FOR}{taken}")
}

/// One sentence for each type, and one for each of the other names.
pub(super) fn sentences<'a>(names: impl Iterator<Item = &'a str>) -> Vec<String> {
    let mut services_by_type: BTreeMap<&str, Vec<&str>> = BTreeMap::new();
    let mut others = Vec::new();
    for name in names {
        match name.strip_prefix(HANDLER_OF).and_then(|rest| rest.split_once(FOR)) {
            Some((service, taken)) => services_by_type.entry(taken).or_default().push(service),
            None => others.push(format!("{name} was never called")),
        }
    }
    let of_type = |(taken, services): (&str, Vec<&str>)| match services[..] {
        [service] => format!("{HANDLER_OF}{service}{FOR}{taken} was never called"),
        _ => format!("the handlers of {}{FOR}{taken} were never called", services.join(", ")),
    };
    services_by_type.into_iter().map(of_type).chain(others).collect()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_type_is_said_once() {
        let name = |service, taken| handler(&ServiceName::of(service), &EventType::of(taken));
        let names = [name("bills", "Paid"), name("mail", "Paid"), name("mail", "Sent"), "the route POST /a".to_owned()];
        let expected = [
            "the handlers of bills, mail for Paid were never called",
            "the handler of mail for Sent was never called",
            "the route POST /a was never called",
        ];
        assert_eq!(sentences(names.iter().map(String::as_str)), expected);
    }
}
