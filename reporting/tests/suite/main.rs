//! Pages and exports, from stores and recorded runs.

mod agreement;
mod contrast;
mod correlations;
mod declared;
mod drafts;
mod forged;
mod golden;
mod large;
mod one_id;
mod pages;
mod programs;
mod runs;
mod support;
mod tokens;
mod workflows;
