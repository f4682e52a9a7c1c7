//! Django's `runserver`, with its autoreloader, on SQLite.

use dacapo_programs::prelude::*;

use crate::{SetupError, setup::python_with, workload::numbers};

/// A project in one file.
pub fn simulation() -> Result<Simulation, SetupError> {
    let python = python_with(&["django"])?;
    let web = executable("web", 1, &python)
        .argument("/srv/django_app.py")
        .argument("runserver")
        .argument("0.0.0.0:8000")
        .file("/srv/django_app.py", include_str!("../files/django/django_app.py"))
        .directory("/srv/data")
        .variable("PYTHONDONTWRITEBYTECODE", "1")
        .variable("PYTHONUNBUFFERED", "1")
        .prepare([&python.to_string_lossy(), "/srv/django_app.py", "create"]);
    Ok(numbers(Simulation::of_programs([web]).named("django"), &["web"]))
}
