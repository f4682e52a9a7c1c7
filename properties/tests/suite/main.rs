//! The bus machine: in stories, and beside its model.

mod bus_against_model;
mod bus_stories;
