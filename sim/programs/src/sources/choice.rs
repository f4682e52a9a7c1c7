//! Chooses which frame of a stack is named. It is the application's innermost frame, with two exceptions.
//!
//! **A line that only passes control on is not named**, such as one that starts the server, or a middleware's call of the next
//! handler. What a library does below it gets no line. A line is of this kind if, with the same callers in the application, it
//!
//! * is also on the stack when a response is sent;
//! * or reads for several routes, and does different things for each;
//! * or belongs to the program's start, and makes a library call back into the application.
//!
//! A run with one route lacks that evidence, so the usual spellings of such a call count too.
//!
//! **A helper is named together with its caller.** A line belongs to a helper
//!
//! * if it does different things for different callers, or enters or leaves a `with` block;
//! * or if it runs a statement of SQL that only a caller quotes;
//! * or if it does not quote the table, key or path, while a caller does, or while it calls a helper in the same file.

use std::collections::{BTreeMap, BTreeSet};

use dacapo_picture::detail::{
    Action, Effect, Kind,
    meaning::{Frame, Operation, Store},
};

use super::{Checkout, OwnLine, checkout::Origin, code, go, is_work, plain_words, request_lines, search};

/// A shorter word of a key or a path would be quoted in many lines by chance.
const WORD_BYTES_MIN: usize = 3;

/// How a middleware calls the next handler in Django, Starlette, WSGI, ASGI, Express and Go.
const NEXT_HANDLER_CALLS: [&str; 7] = [
    "get_response(request)",
    "call_next(",
    "(environ, start_response)",
    "(scope, receive, ",
    " next()",
    ".ServeHTTP(",
    "c.Next()",
];

pub(super) struct Choice {
    pub(super) line: OwnLine,
    pub(super) caller: Option<OwnLine>,
}

/// The application's part of a stack.
#[derive(Default)]
struct OwnStack {
    /// The innermost comes first.
    lines: Vec<OwnLine>,
    /// The quoted texts of each line's call.
    texts: Vec<String>,
    /// The indexes of the lines that called a library, which then called back into the application.
    called_back: Vec<usize>,
    /// How many of the innermost lines enter or leave a `with` block on behalf of the next line.
    with_lines: usize,
}

/// What an action does, without any values: its operation and its table.
type TableUse<'a> = (Operation, &'a str);

/// Requests with different methods or numbers of segments are certain to have different routes.
type Route<'a> = (&'a str, usize);

/// What all stacks of a run show about their lines. A slice is a line with its callers.
#[derive(Default)]
struct Evidence<'a> {
    passing_on: BTreeSet<&'a [OwnLine]>,
    by_route: BTreeMap<&'a [OwnLine], BTreeMap<Route<'a>, BTreeSet<TableUse<'a>>>>,
    by_callers: BTreeMap<&'a OwnLine, BTreeMap<&'a [OwnLine], BTreeSet<TableUse<'a>>>>,
}

/// Returns the chosen lines, by action id.
pub(super) fn from_stacks(actions: &[Action], checkout: &mut Checkout<'_>) -> BTreeMap<u64, Choice> {
    let relevant =
        || actions.iter().filter(|it| !it.meaning.stack.is_empty() && (is_work(it) || it.kind == Kind::Reply));
    let mut stacks = BTreeMap::new();
    for Action { host, meaning, .. } in relevant() {
        stacks.entry((host, &meaning.stack)).or_insert_with(|| OwnStack::of(host, &meaning.stack, checkout));
    }
    let with_stacks: Vec<_> =
        relevant().map(|action| (action, &stacks[&(&action.host, &action.meaning.stack)])).collect();
    let (requests, mut evidence) = (request_lines(actions), Evidence::default());
    for &(action, stack) in &with_stacks {
        let request = action.request.filter(|_| !action.is_guess).and_then(|step| requests.get(&step));
        evidence.add(action, stack, request.map(|(method, path)| (*method, path.matches('/').count())));
    }
    let work = with_stacks.iter().filter(|(action, _)| is_work(action));
    work.filter_map(|(action, stack)| Some((action.id, evidence.choose(action, stack)?))).collect()
}

impl OwnStack {
    /// Returns the application's part of a stack. It ends before the first frame that is outdated, or calls the next handler.
    fn of(host: &str, frames: &[Frame], checkout: &mut Checkout<'_>) -> Self {
        let (mut stack, mut library) = (Self::default(), None::<&Frame>);
        for frame in frames {
            match checkout.line_of(host, frame) {
                Origin::Outdated => break,
                Origin::Library => library = Some(frame),
                Origin::Own(line) => {
                    let text = checkout.files.text(&line.file);
                    let call = code::line(&text, line.number);
                    match library.take() {
                        _ if NEXT_HANDLER_CALLS.iter().any(|spelling| call.contains(spelling)) => break,
                        Some(_) if !stack.lines.is_empty() => stack.called_back.push(stack.lines.len()),
                        // In Go, a line that lacks the call which the next frame names is outdated.
                        Some(callee) if go::is_go(frame) && !go::calls(call, callee) => break,
                        _ => {}
                    }
                    stack.texts.push(code::texts_of_call(&text, line.number));
                    stack.lines.push(line);
                }
            }
            if ["__enter__", "__exit__", "__aenter__", "__aexit__"].iter().any(|name| frame.function.ends_with(name)) {
                stack.with_lines = stack.lines.len();
            }
        }
        stack
    }
}

impl<'a> Evidence<'a> {
    fn add(&mut self, action: &'a Action, stack: &'a OwnStack, route: Option<Route<'a>>) {
        let is_startup = stack.lines.last().is_some_and(|line| line.function == "<module>");
        let outermost_callback = stack.called_back.last().filter(|index| is_startup && **index > stack.with_lines);
        for (index, line) in stack.lines.iter().enumerate() {
            let with_callers = &stack.lines[index..];
            if action.kind == Kind::Reply || outermost_callback == Some(&index) {
                self.passing_on.insert(with_callers);
            }
            if action.kind == Kind::Reply {
                continue;
            }
            self.by_callers.entry(line).or_default().entry(&with_callers[1..]).or_default().insert(table_use(action));
            if let Some(route) = route {
                self.by_route.entry(with_callers).or_default().entry(route).or_default().insert(table_use(action));
            }
        }
    }

    /// Applies the rules. From the innermost line outwards, it finds the last that belongs to a helper, and adds its caller.
    fn choose(&self, action: &Action, stack: &OwnStack) -> Option<Choice> {
        let name = name_in_code(action).to_lowercase();
        let names: Vec<&str> = plain_words(&name).filter(|word| word.len() >= WORD_BYTES_MIN).collect();
        let quotes_object = |index: usize| plain_words(&stack.texts[index]).any(|word| names.contains(&word));
        let quotes_sql = |index: usize| tables(action).next().is_some() && search::is_statement(&stack.texts[index]);
        let all = 0..stack.lines.len();
        let lines = &stack.lines[..all.take_while(|index| !self.passes_on(&stack.lines[*index..])).count()];
        let is_helper = |&index: &usize| {
            let is_beside_helper = index > 0 && lines[index].file == lines[0].file;
            let is_better = |outer: usize| {
                quotes_object(outer)
                    || (quotes_sql(outer) && !quotes_sql(index))
                    || (is_beside_helper && lines[outer].file != lines[0].file)
            };
            let is_plain = index < stack.with_lines || self.varies_by_caller(&lines[index]);
            !quotes_object(index) && (is_plain || (index + 1..lines.len()).any(is_better))
        };
        Some(match (0..lines.len().checked_sub(1)?).take_while(is_helper).last() {
            Some(helper) => Choice { line: lines[helper].clone(), caller: Some(lines[helper + 1].clone()) },
            None => Choice { line: lines[0].clone(), caller: None },
        })
    }

    fn passes_on(&self, with_callers: &[OwnLine]) -> bool {
        let routes = self.by_route.get(with_callers).into_iter().flat_map(BTreeMap::values);
        let reading = routes.filter(|uses| uses.iter().any(|(operation, _)| *operation == Operation::Read));
        self.passing_on.contains(with_callers) || reading.collect::<BTreeSet<_>>().len() > 1
    }

    /// A subset is no difference: one caller may just get further than another, as with a row that is inserted unless it is found.
    fn varies_by_caller(&self, line: &OwnLine) -> bool {
        let all = || self.by_callers.get(line).into_iter().flat_map(BTreeMap::values);
        all().max_by_key(|uses| uses.len()).is_some_and(|most| all().any(|uses| !uses.is_subset(most)))
    }
}

/// Returns the name that a source line would quote for an action's object. For SQLite, that is the tables, and not the file.
fn name_in_code(action: &Action) -> String {
    if !action.is_on_file() {
        return action.object.clone();
    }
    let tables: Vec<&str> = tables(action).collect();
    if tables.is_empty() { action.object.rsplit('/').next().unwrap_or_default().to_owned() } else { tables.join(" ") }
}

fn tables(action: &Action) -> impl Iterator<Item = &str> {
    action.meaning.accesses.iter().filter(|access| access.store == Store::Table).map(|access| access.object.as_str())
}

fn table_use(action: &Action) -> TableUse<'_> {
    let is_on_table = action.is_message() && tables(action).next().is_some();
    let operation = match action.meaning.operation {
        _ if action.effect == Effect::Read => Operation::Read,
        // One line creates a file at first, and truncates it later.
        Operation::Insert | Operation::Truncate if action.is_on_file() => Operation::Change,
        Operation::CallWithoutKey(_) => Operation::Change,
        Operation::Savepoint(_) => Operation::Begin,
        Operation::Rollback | Operation::RollbackTo(_) => Operation::Commit,
        other => other,
    };
    (operation, if is_on_table { &action.object } else { "" })
}
