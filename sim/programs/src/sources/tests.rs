//! Which lines follow from made-up stacks and checkouts.

use std::{fs, sync::Arc};

use dacapo_picture::detail::meaning::{Access, Frame, Operation, Store};
use dacapo_testkit::Scratch;

use super::*;
use crate::{
    program::{Program, ProgramSpec},
    root::{MountSource, MountSpec, Root},
    system::{CodeSpec, HostSpec},
};

const VIEWS: &str =
    "def pay():\n    run('SELECT n FROM accounts')\n    account.save()\n\ndef run(sql):\n    cursor.execute(sql)\n";
const GO: &str =
    "package store\n\nfunc (s *Store) Pay() {\n\ts.db.Exec(query)\n\tlog()\n}\n\nfunc Other() {\n\tdb.Exec(query)\n}\n";

/// A directory `checkout`, in which one host runs. Paths are relative to that.
struct Project {
    scratch: Scratch,
    hosts: Vec<HostSpec>,
}

impl Project {
    fn with(files: &[(&str, &str)]) -> Self {
        let scratch = Scratch::new("sources");
        for (path, text) in [(".git", "")].iter().chain(files) {
            let file = scratch.path().join("checkout").join(path);
            fs::create_dir_all(file.parent().unwrap()).unwrap();
            fs::write(file, text).unwrap();
        }
        let spec = ProgramSpec::new("app".parse().unwrap(), 1, CodeSpec::Command(vec!["./app".to_owned()]));
        let mut hosts = Vec::new();
        hosts.extend(Program { spec }.directory(scratch.path().join("checkout")).hosts());
        Self { scratch, hosts }
    }

    fn in_image(mut self) -> Self {
        self.hosts[0].program.root = Some(Root { folder: self.scratch.path().join("image"), index: "".into() });
        self
    }

    fn checkout(&self) -> Checkout<'_> {
        Checkout::around(&self.scratch.path().join("checkout"), &self.hosts)
    }

    /// The source of the last action, and its caller.
    fn named(&self, actions: &[Action]) -> String {
        let mut actions = actions.to_vec();
        for (id, action) in (1..).zip(&mut actions) {
            action.id = id;
        }
        add_to(&mut actions, &mut self.checkout(), &BTreeSet::new());
        let Some(source) = actions.pop().unwrap().source else { return String::new() };
        source.caller.as_ref().map_or_else(|| source.to_string(), |caller| format!("{source} < {caller}"))
    }

    fn line_of(&self, stack: &str) -> String {
        self.named(&[statement("UPDATE accounts", stack)])
    }
}

/// Its last word is its table. A frame is written as `file:line:function`.
fn statement(text: &str, stack: &str) -> Action {
    let frame = |text: &str| {
        let parts: Vec<&str> = text.split(':').collect();
        Frame::new(parts[0], parts[1].parse().unwrap(), parts[2])
    };
    let mut action = Action::new(Kind::Call, text.to_owned());
    (action.host, action.object) = ("app-0".to_owned(), text.rsplit(' ').next().unwrap().to_owned());
    let meaning = &mut action.meaning;
    meaning.operation = if text.starts_with("SELECT") { Operation::Read } else { Operation::Change };
    meaning.accesses = vec![Access::new(Store::Table, &action.object, meaning.operation)];
    (meaning.content, meaning.stack) = (text.to_owned(), stack.split_whitespace().map(frame).collect());
    action
}

fn request(step: u64, line: &str, work: &[(&str, &str)]) -> Vec<Action> {
    let mut actions: Vec<Action> =
        [(line, "")].iter().chain(work).map(|(text, stack)| statement(text, stack)).collect();
    for action in &mut actions {
        action.request = Some(step);
    }
    actions[0].meaning.accesses.clear();
    actions
}

#[test]
fn installed_and_vendored_code_is_known_by_its_marks() {
    let marks = ["env/pyvenv.cfg", "libs/orm-1.dist-info/RECORD", "vendor/LICENSE", "node_modules/x"];
    for mark in marks {
        let library = format!("{}/orm/views.py", mark.split('/').next().unwrap());
        let project = Project::with(&[(mark, ""), (&library, "send()"), ("shop/vendor/views.py", VIEWS)]);
        let stack = format!("{library}:1:save shop/vendor/views.py:3:pay");
        assert_eq!(project.line_of(&stack), "shop/vendor/views.py:3 in pay", "{mark}");
    }
}

#[test]
fn a_file_of_an_image_counts_only_with_the_same_content() {
    let files = [
        ("web/views.py", VIEWS),
        ("../image/app/views.py", VIEWS),
        ("web/db.py", "b()"),
        ("../image/app/db.py", "a()"),
    ];
    let mut project = Project::with(&files).in_image();
    assert_eq!(project.line_of("/app/views.py:3:pay"), "web/views.py:3 in pay");
    assert_eq!(project.line_of("/app/db.py:1:save /app/views.py:3:pay"), "");
    let bind = MountSource::Bind(project.scratch.path().join("checkout/web"));
    project.hosts[0].program.mounts.push(MountSpec::new("/app", bind));
    assert_eq!(project.line_of("/app/db.py:1:save /app/views.py:3:pay"), "web/db.py:1 in save");
}

#[test]
fn an_installed_copy_of_the_application_leads_to_the_checkout() {
    let project = Project::with(&[("src/shop/views.py", VIEWS), ("site-packages/shop/views.py", VIEWS)]);
    assert_eq!(project.line_of("site-packages/shop/views.py:3:pay"), "src/shop/views.py:3 in pay");
    for line in [0, 4, 99] {
        assert_eq!(project.line_of(&format!("src/shop/views.py:{line}:pay")), "");
    }
}

#[test]
fn a_line_of_go_must_have_its_function_and_its_call() {
    let project = Project::with(&[("api/go.mod", "module x.test/shop\n"), ("api/store/sql.go", GO)]);
    let stack = |file: &str, line: u32| {
        format!("database/sql/sql.go:4:database/sql.(*DB).Exec {file}:{line}:x.test/shop/store.(*Store).Pay")
    };
    for file in ["x.test/shop/store/sql.go", "/build/store/sql.go"] {
        assert_eq!([4, 5, 9].map(|line| project.line_of(&stack(file, line))), ["api/store/sql.go:4 in Pay", "", ""]);
    }
    let mut project = project.in_image();
    assert_eq!(project.line_of(&stack("/build/store/sql.go", 4)), "");
    project.hosts[0].program.first_start.is_own_code = true;
    assert_eq!(project.line_of(&stack("/build/store/sql.go", 4)), "api/store/sql.go:4 in Pay");
}

#[test]
fn a_binary_of_go_that_is_older_than_its_source_gives_no_line() {
    let project = Project::with(&[("main.go", GO), ("app", "\x04\0\0\0Go\0\0")]);
    assert_eq!(project.line_of("./main.go:9:main.Other"), "main.go:9 in Other");
    fs::File::open(project.scratch.path().join("checkout/app")).unwrap().set_modified(std::time::UNIX_EPOCH).unwrap();
    assert_eq!(project.line_of("./main.go:9:main.Other"), "");
}

#[test]
fn only_a_helper_is_named_with_its_caller() {
    let project = Project::with(&[("a.py", VIEWS), ("b.py", "pay()\npay()\n")]);
    let read = statement("SELECT accounts", "a.py:6:run a.py:2:pay");
    assert_eq!(project.named(std::slice::from_ref(&read)), "a.py:6 in run < a.py:2 in pay");
    assert_eq!(project.named(&[read, statement("UPDATE t", "a.py:6:run a.py:3:pay")]), "a.py:6 in run < a.py:3 in pay");
    let shared = [1, 2].map(|line| statement("UPDATE accounts", &format!("a.py:3:pay b.py:{line}:route")));
    assert_eq!(project.named(&shared), "a.py:3 in pay");
}

#[test]
fn a_helper_of_sqlite_is_known_by_the_table_or_the_statement_of_its_caller() {
    for (call, expected) in [
        ("run('accounts')", "a.py:6 in run < b.py:1 in pay"),
        ("run(f'update {table} set n = 1')", "a.py:6 in run < b.py:1 in pay"),
        ("run('update')", "a.py:6 in run"),
    ] {
        let mut commit = statement("UPDATE accounts", "a.py:6:run b.py:1:pay");
        (commit.kind, commit.object) = (Kind::File, "/data/db".to_owned());
        assert_eq!(Project::with(&[("a.py", VIEWS), ("b.py", call)]).named(&[commit]), expected);
    }
}

#[test]
fn a_middleware_and_the_start_of_a_server_are_not_named_for_a_library() {
    let project = Project::with(&[("a.py", VIEWS), ("b.py", "go_on()\nreturn self.get_response(request)")]);
    assert_eq!(project.line_of("/lib/orm.py:1:save b.py:2:middleware"), "");
    let stack = "/lib/orm.py:1:save b.py:1:middleware";
    let read = request(1, "GET /users", &[("SELECT users", stack)]);
    let write = request(2, "POST /users", &[("SELECT users", stack), ("UPDATE users", stack)]);
    assert_eq!(project.named(&[read, write].concat()), "");
    let job = statement("UPDATE accounts", "a.py:3:pay /lib/queue.py:1:work b.py:1:<module>");
    assert_eq!(project.named(&[job, statement("UPDATE jobs", "/lib/queue.py:2:work b.py:1:<module>")]), "");
}

#[test]
fn a_statement_is_found_only_by_a_single_whole_text() {
    let sent = [statement("UPDATE t SET n = -1.5::real WHERE id = 'a'", "")];
    let whole = r#"q("update t set n = $1::real where id = $2");"#;
    let named = |code: &str, other: &str| {
        Project::with(&[("a.rs", &format!("pub async fn pay() {{\n    {code}\n}}")), ("b.rs", other)]).named(&sent)
    };
    for code in [
        whole,
        "q(r#\"\n  UPDATE t\n  SET n = {n}::real WHERE id = '{id}';\n\"#)",
        "q('UPDATE t SET n=%s::real WHERE id=:id')",
    ] {
        assert_eq!(named(code, &format!("// {whole}\nq(\"update t set n = 0\")")), "a.rs:2 in pay", "{code}");
    }
    assert_eq!(named(whole, whole), "");
    for rival in
        [r#"q("update {table} set {all}")"#, r#"q("update t set " + all)"#, &format!("\nmod tests {{\n{whole}")]
    {
        assert_eq!([named(whole, rival), named("", rival)], ["", ""], "{rival}");
    }
}

#[test]
fn no_text_in_a_source_file_causes_a_panic() {
    let pieces =
        ["\"", "'", "`", "\\", "\n", "\r", " ", "ä", "{", "(", ")", "r#", "def ", "token=", "update t", "$", ":"];
    for seed in 0..40 {
        let piece = |nth: u32| pieces[(dacapo_core::digest::digest_of(seed, &nth) >> 40) as usize % pieces.len()];
        let text: String = (0..300).map(piece).collect();
        let project = Project::with(&[("a.py", &format!("save({text}"))]);
        assert_eq!(project.named(&[statement("update t", ""), statement("update t", "a.py:1:f")]), "a.py:1 in f");
    }
}

#[test]
fn secrets_in_lines_are_masked() {
    for (line, expected) in [
        ("\tconnect(password='x', key=hunter22)", "    connect(password='***', key=***)"),
        (r#"apiKey := env("API_KEY", "made-up-7")"#, r#"apiKey := env("API_KEY", "***")"#),
        ("post('https://chat.test/aB3dE5gH7jK9mN1pQ3sT5')", "post('https://chat.test/***')"),
        ("set('Authorization', 'Bearer made-up-7')", "set('Authorization', 'Bearer ***')"),
        ("PAY_KEY = 'made_up_7'", "PAY_KEY = '***'"),
        ("connect(env('DB_PASS', 'swordfish'))", "connect(env('DB_PASS', '***'))"),
        ("password := `swordfish`", "password := `***`"),
        ("  MadeUp0MadeUp1/MadeUp2+MadeUp3MadeUp4MadeUp5", "  ***"),
        ("password = form['password']", "password = form['password']"),
        ("passengers = load('flights', f'Bearer {own_key}')", "passengers = load('flights', f'Bearer {own_key}')"),
    ] {
        assert_eq!(code::shown(line, &["hunter22".to_owned()].into()), expected);
    }
}

#[test]
fn the_digest_of_a_function_changes_only_with_its_own_text() {
    let digest = |text: &str, line| {
        Project::with(&[("a.py", text)]).checkout().own_functions("app-0", &[Frame::new("a.py", line, "pay")])[0].digest
    };
    assert_eq!(digest(VIEWS, 2), digest(&format!("import os\n{}", VIEWS.replace("cursor", "db")), 4));
    assert_ne!(digest(VIEWS, 2), digest(&VIEWS.replace("save", "delete"), 2));
    assert_ne!(digest(VIEWS, 2), digest(&format!("@atomic\n{VIEWS}"), 3));
}

#[test]
fn a_second_run_gives_stacks_by_request_text_and_order() {
    let pay =
        request(5, "POST /pay/8", &[("SELECT 8 a", "a.js:1:"), ("UPDATE a", "a.js:2:"), ("SELECT 8 a", "a.js:3:")]);
    let second = [request(1, "GET /pay/8", &[("SELECT 8 a", "a.js:9:")]), pay].concat();
    let lines = |texts: &[&str]| {
        let mut first = request(3, "POST /pay/7", &texts.iter().map(|text| (*text, "")).collect::<Vec<_>>());
        second_run::copy_stacks(&second, &mut first);
        let line = |stack: &Arc<[Frame]>| stack.first().map_or(0, |frame| frame.line);
        first[1..].iter().map(|action| line(&action.meaning.stack)).collect::<Vec<_>>()
    };
    assert_eq!(lines(&["SELECT 7 a", "UPDATE a", "SELECT 7 a"]), [1, 2, 3]);
    assert_eq!(lines(&["DELETE b", "SELECT 7 a", "UPDATE a"]), [0, 0, 2]);
}

#[test]
fn a_project_in_the_build_directory_of_a_repository_is_its_own_checkout() {
    let project = Project::with(&[("target/CACHEDIR.TAG", ""), ("target/shop/a.py", VIEWS)]);
    let shop = project.scratch.path().join("checkout/target/shop");
    assert_eq!(own_files::OwnFiles::around(&shop).at(&shop.join("a.py")).as_deref(), Some("a.py"));
}
