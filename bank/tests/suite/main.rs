//! The bank on a bus.

mod bank_on_the_bus;
mod old_defects;
