//! The verdicts on trials, with their names and sentences.

use serde::{Deserialize, Serialize};

/// A property that does not hold, or a warning. [`Verdict::words`] says what each means.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Verdict {
    AsIfInTurn,
    CreatedTwice,
    ConfirmedIsDone,
    AllOrNothing,
    WorksAgain,
    TwiceAsOnce,
    InAnyOrder,
    NoErrorInRace,
    OneIsRefused,
    CallTimesOut,
    NoCallDropped,
    StartsAgain,
    MendedByRetry,
    AnswersOnly,
    MendsLate,
    ForgetsAtRestart,
    LostAtPowerCut,
    StepIsMissed,
    RowsUnread,
    CallInDoubt,
    BookkeepingDiffers,
    RepairedLater,
    FailureIsRecorded,
    NoRowDiffers,
    AgainAsOnce,
    ReadsAreFresh,
    RecoversFromBurst,
    RestartIsHarmless,
    RecoversFromOutage,
    WorksHoursLater,
    ReplicasAgree,
    ReplicasDiffer,
    MailedAgain,
    NoErrorInTurn,
    SessionDiffers,
    RefusesWithError,
    JobRunsOnce,
    JobIsResumed,
    PaidOnce,
}

/// What a verdict means for a campaign.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum Severity {
    Violation,
    /// It states a doubt, which makes a strict campaign inconclusive.
    #[serde(alias = "if_strict")]
    Gap,
    Warning,
}

impl Verdict {
    /// The verdict that has the name of this property.
    pub fn named(property: &str) -> Option<Self> {
        serde_json::from_value(property.into()).ok()
    }

    pub const fn name(self) -> &'static str {
        self.words().0
    }

    /// Its name, which is that of its variant, and its sentence.
    pub const fn words(self) -> (&'static str, &'static str) {
        match self {
            Self::AsIfInTurn => ("as_if_in_turn", "requests at the same time end as if one had come after the other"),
            Self::CreatedTwice => ("created_twice", "what can be created only once is not created twice by a race"),
            Self::ConfirmedIsDone => ("confirmed_is_done", "a request that was confirmed has its whole effect"),
            Self::AllOrNothing => ("all_or_nothing", "an interrupted request has its whole effect or none"),
            Self::WorksAgain => ("works_again", "after an interruption, a retry and later requests work as usual"),
            Self::TwiceAsOnce => ("twice_as_once", "a webhook that comes twice has its effect once"),
            Self::InAnyOrder => ("in_any_order", "two webhooks have the same effect in either order"),
            Self::NoErrorInRace => {
                ("no_error_in_race", "no request gets a 500, or no response, only because of a race")
            }
            Self::OneIsRefused => ("one_is_refused", "of two requests that exclude each other, one is refused"),
            Self::CallTimesOut => ("call_times_out", "a call to a silent provider is given up within 2 minutes"),
            Self::NoCallDropped => ("no_call_dropped", "a call that fails is repeated, or its failure shows"),
            Self::PaidOnce => {
                ("paid_once", "a payment whose outcome is unknown is repeated only with its idempotency key")
            }
            Self::StartsAgain => ("starts_again", "a program that was stopped can start again"),
            Self::AgainAsOnce => {
                ("again_as_once", "a request that names its intent has its effect once, also if it is sent again")
            }
            Self::ReadsAreFresh => {
                ("reads_are_fresh", "a read shows a change, also if it was sent before that change too")
            }
            Self::RecoversFromBurst => ("recovers_from_burst", "a service works again after many requests at once"),
            Self::RestartIsHarmless => (
                "restart_is_harmless",
                "the restart of an idle program repeats nothing, adds nothing and breaks nothing",
            ),
            Self::RecoversFromOutage => {
                ("recovers_from_outage", "a service works again once its database, cache or broker is back")
            }
            Self::WorksHoursLater => ("works_hours_later", "requests still work after hours without any"),
            Self::ReplicasAgree => ("replicas_agree", "two replicas give the same results as one"),
            Self::ReplicasDiffer => ("replicas_differ", "a second replica would change the results"),
            Self::MailedAgain => ("mailed_again", "a request that is sent again sends its mail again"),
            Self::NoErrorInTurn => {
                ("no_error_in_turn", "no 5xx does harm when requests come one after the other and nothing fails")
            }
            Self::RefusesWithError => {
                ("refuses_with_error", "a request gets a 5xx, although nothing races and nothing fails")
            }
            Self::SessionDiffers => {
                ("session_differs", "only a session differs, or a message that it holds for the next page")
            }
            Self::JobRunsOnce => ("job_runs_once", "a scheduled job does each piece of work once"),
            Self::JobIsResumed => ("job_is_resumed", "a scheduled job that is killed leaves no work half done"),
            Self::MendedByRetry => ("mended_by_retry", "a request stays half done until it is sent again"),
            Self::AnswersOnly => {
                ("answers_only", "racing requests get other responses than in turn, but no read differs")
            }
            Self::MendsLate => ("mends_late", "something is wrong after 4 seconds, and right after a longer wait"),
            Self::ForgetsAtRestart => {
                ("forgets_at_restart", "something is kept only in memory, so any restart loses it")
            }
            Self::LostAtPowerCut => (
                "lost_at_power_cut",
                "a power cut leaves a state that no calm run has; it is a violation if `--faults` names power-cut",
            ),
            Self::StepIsMissed => ("step_is_missed", "a trial has missed the step that it aims at, so it shows little"),
            Self::RowsUnread => ("rows_unread", "a database that calm runs can read is unreadable after a trial"),
            Self::CallInDoubt => {
                ("call_in_doubt", "a call whose outcome was unknown is lost, or repeated without an idempotency key")
            }
            Self::BookkeepingDiffers => {
                ("bookkeeping_differs", "rows differ in a table that no request reads, or that refused requests change")
            }
            Self::NoRowDiffers => ("no_row_differs", "no row differs in a table whose reads cannot be seen"),
            Self::RepairedLater => ("repaired_later", "rows are wrong until later requests of the test repair them"),
            Self::FailureIsRecorded => (
                "failure_is_recorded",
                "the application reacts to a failed call, and no calm run can tell whether that is right",
            ),
        }
    }

    /// Whether it means that the trial could not observe what it was meant to test.
    pub const fn is_blind(self) -> bool {
        matches!(self, Self::StepIsMissed | Self::RowsUnread)
    }

    /// Whether it means that the state is wrong in a way that may repair itself with time.
    pub const fn may_repair_itself(self) -> bool {
        matches!(
            self,
            Self::AsIfInTurn
                | Self::ConfirmedIsDone
                | Self::AllOrNothing
                | Self::WorksAgain
                | Self::TwiceAsOnce
                | Self::InAnyOrder
                | Self::NoCallDropped
        )
    }
}
