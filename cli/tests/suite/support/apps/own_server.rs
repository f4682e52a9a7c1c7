//! A shop whose suite starts servers of its own.

use crate::support::{
    programs::python,
    trial::{Trial, printed},
};

pub(crate) const ALL_REPEAT: &str = "4 repeat at shop:8000, and reach 2 routes";

pub(crate) fn sim(name: &str, arguments: &str) -> Option<(i32, String)> {
    let (trial, command) = (Trial::of(name), format!("{} -S shop.py", python()?));
    trial.write("shop.py", include_str!("../../programs/own_server.py"));
    trial.write(
        "compose.yaml",
        &format!("services: {{ shop: {{ command: {command} service, ports: ['8000:8000'] }} }}"),
    );
    let test = format!("{command} {arguments}");
    Some(printed(&trial, &["sim", "--stats", "--profile", "calm", "--no-shrink", "-n", "1", "--test", &test]))
}
