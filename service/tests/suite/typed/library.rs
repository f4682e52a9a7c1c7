//! A service that uses each part of the layer once.

use std::{collections::BTreeMap, fs, path::PathBuf, time::Duration};

use dacapo_service::{Key, typed::prelude::*};

pub(crate) use self::{LoanEvent::*, MemberEvent::*};

pub(crate) const DAY: Duration = Duration::from_hours(24);

#[derive(Debug, PartialEq, Serialize, Deserialize)]
pub(crate) enum MemberEvent {
    Named { name: String },
    Counted(usize),
}

impl Events for MemberEvent {
    const PREFIX: &str = "member-";

    fn upgrade(old: &OldForm<Self>) -> Option<Self> {
        Some(Named { name: old.data(variant!(Named))? })
    }
}

#[derive(Serialize, Deserialize)]
pub(crate) enum LoanEvent {
    Lent { to: Id<MemberEvent>, days: u32 },
    Overdue,
    MailAnswered(Outcome),
    Reminded(String),
    Returned,
}

impl Events for LoanEvent {
    const PREFIX: &str = "loan-";
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub(crate) struct Member(pub(crate) String);

impl Entity for Member {
    type Event = MemberEvent;

    fn apply(&mut self, event: MemberEvent) {
        if let Named { name } = event {
            self.0 = name;
        }
    }
}

#[derive(Debug, Clone, Default, Hash, Serialize, Deserialize)]
pub(crate) struct Loan(u32);

impl Entity for Loan {
    type Event = LoanEvent;

    fn apply(&mut self, event: LoanEvent) {
        if let Lent { days, .. } = event {
            self.0 = days;
        }
    }
}

#[derive(Serialize, Deserialize)]
struct ByMember;

impl View for ByMember {
    type Event = LoanEvent;

    fn row(event: LoanEvent) -> Option<(String, Self)> {
        if let Lent { to, .. } = event { Some((to.to_string(), Self)) } else { None }
    }
}

/// All names that each member has had, in a file. It fails while a file `broken` lies beside that.
#[derive(Default, Serialize, Deserialize)]
struct Names {
    file: PathBuf,
    checkpoint: String,
    rows: BTreeMap<Key, Vec<String>>,
}

impl Names {
    fn open(directory: &std::path::Path) -> Result<Self, Stop> {
        let file = directory.join("names.json");
        Ok(if file.exists() { serde_json::from_slice(&fs::read(file)?)? } else { Self { file, ..Self::default() } })
    }
}

impl Storage for Names {
    fn checkpoint(&mut self) -> Result<String, Stop> {
        Ok(self.checkpoint.clone())
    }

    fn begin(&mut self) -> Result<(), Stop> {
        Ok(())
    }

    fn commit(&mut self, checkpoint: &str) -> Result<(), Stop> {
        assert!(!self.file.with_file_name("broken").exists(), "a secret");
        checkpoint.clone_into(&mut self.checkpoint);
        Ok(fs::write(&self.file, serde_json::to_vec(self)?)?)
    }

    fn clear(&mut self) -> Result<(), Stop> {
        self.rows.clear();
        Ok(())
    }

    fn forget(&mut self, person: &Key) -> Result<(), Stop> {
        self.rows.remove(person);
        Ok(())
    }
}

pub(crate) type Library = (Member, Loan);

pub(crate) fn named(name: &str) -> MemberEvent {
    Named { name: name.to_owned() }
}

pub(crate) fn library() -> Typed<Library> {
    let names = ReadModel::new("names", Names::open).on(|names, member, event, _| {
        if let Named { name } = event {
            names.rows.entry(member.key().clone()).or_default().push(name);
        }
        Ok(())
    });
    Typed::new("library")
        .on(on_loan)
        .patch("/members/{id}", rename)
        .post("/members/{member}", lend)
        .get("/members/{id}", list_loans)
        .get("/members/me", |_: &mut Step<_>, Caller(name)| Ok(Response::json(200, &name)))
        .get("/names", |step: &mut Step<_>| step.read_model(|names: &Names| Ok(Response::json(200, &names.rows))))
        .every(DAY, "count", count)
        .outside("mail", None)
        .view::<ByMember>()
        .read_model(names)
        .personal(variant!(Named).personal(["name"]))
}

fn on_loan(step: &mut Step<Library>, loan: Id<LoanEvent>, event: LoanEvent) -> Result<(), Stop> {
    match event {
        Lent { days, .. } => step.schedule(&loan, Overdue, Due::after(days * DAY))?,
        Returned => step.cancel(&loan, Overdue)?,
        Overdue => step.call(&loan, Call::put("mail", "/reminders").segment(loan.as_str()), MailAnswered)?,
        MailAnswered(outcome) => step.emit(&loan, Reminded(outcome.effect().as_str().to_owned())),
        Reminded(_) => {}
    }
    Ok(())
}

fn rename(step: &mut Step<Library>, member: Id<MemberEvent>, Json(name): Json<String>) -> Result<Response, Stop> {
    step.emit(&member, Named { name });
    Ok(Response::json(200, &member))
}

#[derive(Deserialize)]
struct Term {
    days: u32,
}

fn lend(step: &mut Step<Library>, to: Id<MemberEvent>, Query(Term { days }): Query<Term>) -> Result<Response, Stop> {
    let loan = step.new_id()?;
    step.emit(&loan, Lent { to: to.clone(), days });
    if step.state(&to)?.0.is_empty() {
        return Err(refuse(404, "there is no such member"));
    }
    Ok(Response::json(201, &loan))
}

fn list_loans(step: &mut Step<Library>, Path(member): Path<u32>) -> Result<Response, Stop> {
    let loans = step.view::<ByMember>(&member.to_string())?;
    Ok(Response::json(200, &step.states(loans.keys())?))
}

fn count(step: &mut Step<Library>, _: WallTime) -> Result<(), Stop> {
    let loans = step.view::<ByMember>("1")?.len();
    step.emit(&Id::new("1")?, Counted(loans));
    Ok(())
}
