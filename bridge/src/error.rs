//! The errors that stop the bridge.

use dacapo_service::ClientError;

/// Why the bridge cannot continue. Each text says what failed, why, and what to do.
#[derive(Debug, thiserror::Error)]
#[non_exhaustive]
pub enum Error {
    /// An argument or a setting is wrong.
    #[error("{0}")]
    Usage(String),
    /// The bus refuses the bridge's token or types.
    #[error("{0}")]
    Refused(String),
    /// One side does not respond. At the start that ends the bridge. Later on, the bridge tries again.
    #[error("{0}")]
    Unavailable(String),
    /// Kafka denies a right. That is treated like [`Self::Unavailable`], but shows only once the group is joined.
    #[error("{0}")]
    Denied(String),
    /// Anything else.
    #[error("{0}")]
    Failed(String),
    /// The bridge was asked to stop.
    #[error("interrupted")]
    Interrupted,
}

impl From<ClientError> for Error {
    fn from(error: ClientError) -> Self {
        match error {
            // Unauthorized, Forbidden and Misdirected Request.
            ClientError::Answered { status: 401 | 403 | 421, .. } => Self::Refused(error.to_string()),
            _ => Self::Unavailable(error.to_string()),
        }
    }
}
