//! The properties of the bank, checked from the log and the trace only.
//!
//! They do not call the code of the services: payloads are read as plain JSON, and balances are added up again, in
//! signed numbers that can represent an overdraft.
//!
//! | property | kind | what it checks |
//! |---|---|---|
//! | [`NoOverdraft`] | always | every prefix of the log |
//! | [`MoneyIsConserved`] | always | every commit |
//! | `AnswersAgreeWithLog` | always | every answer to a customer |
//! | `TransfersAreDecided` | eventually | transfers that were ordered |
//! | `AccountsAreOpened` | eventually | accounts that were requested |

mod accounts_are_opened;
mod answers_agree_with_log;
mod money_is_conserved;
mod no_overdraft;
mod read_models_agree;
pub(crate) mod reading;
#[cfg(test)]
mod story;
mod transfers_are_decided;

pub(crate) use accounts_are_opened::AccountsAreOpened;
pub(crate) use answers_agree_with_log::AnswersAgreeWithLog;
use dacapo_properties::Property;
pub use money_is_conserved::MoneyIsConserved;
pub use no_overdraft::NoOverdraft;
pub(crate) use read_models_agree::ReadModelsAgree;
pub(crate) use transfers_are_decided::TransfersAreDecided;

/// Creates all of the bank's properties.
pub fn all() -> Vec<Box<dyn Property>> {
    vec![
        Box::<NoOverdraft>::default(),
        Box::<MoneyIsConserved>::default(),
        Box::<AnswersAgreeWithLog>::default(),
        Box::<TransfersAreDecided>::default(),
        Box::<AccountsAreOpened>::default(),
        Box::<ReadModelsAgree>::default(),
    ]
}
