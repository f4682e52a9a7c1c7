//! The kinds of trials, the verdicts on them, and how severe each is.

use dacapo_harness::plan::{Aim, Trial};

use crate::{run_request::STARTS_AGAIN, script::Played};

/// A name and its sentence.
type Words = (&'static str, &'static str);

/// What a trial does.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Kind {
    Race,
    /// A step is held, and no rival is sent.
    Delay,
    Strike,
    Unavailable,
    Silence,
    Twice,
    Swapped,
}

/// A property that does not hold, or a warning.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Verdict {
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
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Severity {
    Violation,
    /// It would be a violation in a strict campaign.
    Finding,
    Warning,
}

const PROPERTIES: [Verdict; 11] = [
    Verdict::AsIfInTurn,
    Verdict::CreatedTwice,
    Verdict::ConfirmedIsDone,
    Verdict::AllOrNothing,
    Verdict::WorksAgain,
    Verdict::TwiceAsOnce,
    Verdict::InAnyOrder,
    Verdict::NoErrorInRace,
    Verdict::OneIsRefused,
    Verdict::CallTimesOut,
    Verdict::NoCallDropped,
];

/// What trials judge: names and sentences.
#[doc(hidden)]
pub const ALL_TRIAL_PROPERTIES: &[Words] = &first_properties::<{ PROPERTIES.len() }>();

/// The first five of those. Their number is part of a released type.
#[doc(hidden)]
pub const TRIAL_PROPERTIES: [Words; 5] = first_properties();

const fn first_properties<const N: usize>() -> [Words; N] {
    let (mut all, mut n) = ([("", ""); N], 0);
    while n < N {
        all[n] = PROPERTIES[n].words();
        n += 1;
    }
    all
}

/// The properties that a trial like this can violate, each with whether this run has checked it.
pub(crate) fn checked_properties(trial: &Trial, run: &Played) -> impl Iterator<Item = (Words, bool)> {
    use Verdict as V;
    let kind = Kind::of(trial);
    let judged: &[Verdict] = match kind {
        Kind::Race => &[V::AsIfInTurn, V::CreatedTwice, V::NoErrorInRace, V::OneIsRefused],
        Kind::Delay => &[V::AsIfInTurn],
        Kind::Strike => &[V::ConfirmedIsDone, V::AllOrNothing, V::WorksAgain],
        Kind::Unavailable => &[V::ConfirmedIsDone, V::AllOrNothing, V::WorksAgain, V::NoCallDropped],
        Kind::Silence => &[V::ConfirmedIsDone, V::AllOrNothing, V::WorksAgain, V::CallTimesOut],
        Kind::Twice => &[V::TwiceAsOnce],
        Kind::Swapped => &[V::InAnyOrder],
    };
    let is_checked = kind.is_race() || run.struck.is_some();
    let demanded = judged.iter().filter(|verdict| verdict.severity(trial) == Severity::Violation);
    demanded.map(move |verdict| (verdict.words(), is_checked))
}

impl Kind {
    pub(crate) fn of(trial: &Trial) -> Self {
        match trial.aim {
            Some(Aim::Unavailable(_)) => Self::Unavailable,
            Some(Aim::Silence(_)) => Self::Silence,
            Some(Aim::Twice { .. }) => Self::Twice,
            Some(Aim::Swapped { .. }) => Self::Swapped,
            _ if trial.tried.len() == 2 => Self::Race,
            Some(_) => Self::Delay,
            None => Self::Strike,
        }
    }

    /// Whether it only changes when things happen, and nothing fails.
    pub(crate) const fn is_race(self) -> bool {
        !matches!(self, Self::Strike | Self::Unavailable | Self::Silence)
    }
}

impl Verdict {
    pub(crate) const fn words(self) -> Words {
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
            Self::StartsAgain => STARTS_AGAIN,
            Self::MendedByRetry => ("mended_by_retry", "a request stays half done until it is sent again"),
            Self::AnswersOnly => {
                ("answers_only", "racing requests get other responses than in turn, but no read differs")
            }
            Self::MendsLate => ("mends_late", "something is wrong after 4 seconds, and right after 2 minutes"),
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
            Self::RepairedLater => ("repaired_later", "rows are wrong until later requests of the test repair them"),
            Self::FailureIsRecorded => (
                "failure_is_recorded",
                "the application reacts to a failed call, and no calm run can tell whether that is right",
            ),
        }
    }

    pub(crate) const fn severity(self, trial: &Trial) -> Severity {
        let is_named = matches!(trial.aim, Some(Aim::Twice { is_named: true } | Aim::Swapped { is_named: true }));
        match self {
            Self::AsIfInTurn | Self::CreatedTwice | Self::ConfirmedIsDone | Self::AllOrNothing | Self::WorksAgain => {
                Severity::Violation
            }
            Self::TwiceAsOnce | Self::InAnyOrder if is_named => Severity::Violation,
            Self::NoErrorInRace | Self::OneIsRefused | Self::CallTimesOut | Self::NoCallDropped | Self::StartsAgain => {
                if trial.is_strict {
                    Severity::Violation
                } else {
                    Severity::Finding
                }
            }
            _ => Severity::Warning,
        }
    }

    /// Whether it says that the state is wrong, which time may mend.
    pub(super) const fn may_mend(self) -> bool {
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
