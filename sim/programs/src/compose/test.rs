//! Reads what a compose file says for a test: `test` under `x-dacapo`, and the ports that services publish.

use std::path::Path;

use super::{
    ComposeError, Project,
    fields::{Field, Fields},
    service::Service,
};
use crate::trials::{Test, record::service::InService};

/// At most this many ports of a range are published.
const RANGE_MAX: usize = 100;

/// Reads `test`, which is a command or a map. The test starts in `folder`.
pub(super) fn read(field: &Field, folder: &Path) -> Result<Test, ComposeError> {
    if field.is_text() {
        return Ok(Test::new(field.text()?).within(folder));
    }
    let mut fields = field.fields()?;
    let mut test = Test::new(&fields.text("command")?.unwrap_or_default()).within(folder);
    for route in fields.items("reads")? {
        test = test.read(route.text()?);
    }
    for route in fields.items("webhooks")? {
        test = test.webhook(route.text()?);
    }
    for name in fields.items("ignore")? {
        test = test.ignore(name.text()?);
    }
    fields.finish_ours("command, reads, webhooks, ignore")?;
    Ok(test)
}

/// Reads the service that a test names, whatever its profiles are. If its own command is the test, it is removed from `services`.
pub(super) fn service(
    test: &Test,
    services: &mut Fields,
    project: &mut Project,
) -> Result<Option<Service>, ComposeError> {
    let Some(InService { service: name, command, variables, is_exec, .. }) = test.service().map_err(ComposeError)?
    else {
        return Ok(None);
    };
    let Some((_, mut field)) = services.0.iter().find(|(other, _)| *other == name).cloned() else {
        let names: Vec<&str> = services.0.iter().map(|(name, _)| name.as_str()).collect();
        return Err(ComposeError(format!("the test names the service {name:?}; use one of: {}", names.join(", "))));
    };
    field.remove("profiles");
    enable_dependencies(&field, services)?;
    let mut service = Service::read(&name, &field, false, project)?
        .ok_or_else(|| field.error("is the test, but is skipped; name another"))?;
    service.variables.extend(variables);
    // As with `docker compose exec`, the command runs without any entrypoint.
    if is_exec {
        (service.entrypoint, service.ours.entrypoint) = (Some(Vec::new()), None);
    }
    if command.is_empty() {
        services.discard(&[&name]);
    } else {
        service.ours.command = service.ours.command.and(Some(command.clone()));
        service.command = Some(command);
    }
    if service.mounts.iter().any(|it| matches!(it.spec.source, crate::root::MountSource::Volume(_))) {
        project.notes.push(format!(
            "the test in {name} shares no volume with the services, since trials repeat only its requests"
        ));
    }
    service.spec.is_test = true;
    Ok(Some(service))
}

/// Enables the services that this one depends on, whatever their profiles are.
fn enable_dependencies(field: &Field, services: &mut Fields) -> Result<(), ComposeError> {
    for (name, _) in field.fields()?.map("depends_on")?.0 {
        if let Some((_, needed)) = services.0.iter_mut().find(|(other, _)| *other == name)
            && needed.remove("profiles")
        {
            let needed = needed.clone();
            enable_dependencies(&needed, services)?;
        }
    }
    Ok(())
}

/// Reads `ports` as (port on `localhost`, port of the service). Entries without a fixed TCP port publish nothing.
pub(super) fn ports(field: &Field) -> Vec<(u16, u16)> {
    let range = |text: &str| {
        let (first, last) = text.split_once('-').unwrap_or((text, text));
        Some(first.parse::<u16>().ok()?..=last.parse().ok()?)
    };
    let entry = |item: &Field| {
        if item.is_text() {
            // The short form is `[ADDRESS:]OUTER:OWN`, which is read from its end.
            let mut parts = item.text().ok()?.trim_end_matches("/tcp").rsplit(':');
            let own = range(parts.next()?)?;
            return Some(range(parts.next()?)?.zip(own));
        }
        let mut long = item.fields().ok()?;
        let [outer, own, protocol] = ["published", "target", "protocol"].map(|key| long.text(key).ok().flatten());
        protocol.is_none_or(|it| it == "tcp").then_some(range(&outer?)?.zip(range(&own?)?))
    };
    field.items().unwrap_or_default().iter().filter_map(entry).flat_map(|pairs| pairs.take(RANGE_MAX)).collect()
}
