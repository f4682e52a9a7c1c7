//! Programs that know nothing of all this: C with its buffered files, Python with its many libraries, `std::fs`.

use std::{
    fs::{self, File},
    process::Command,
    time::{Duration, SystemTime},
};

use super::*;
use crate::disk::Impairment;

pub(super) const PYTHON: &str = "/usr/bin/python3";
const COMPILER: &str = "/usr/bin/cc";

/// Whether this program is installed; if not, the test is skipped.
pub(super) fn has(program: &str) -> bool {
    let is_there = Path::new(program).exists();
    if !is_there {
        dacapo_testkit::skip(&format!("there is no {program}"));
    }
    is_there
}

const LOOKS_AROUND: &str = r"
import os, sqlite3, tempfile, time
print(os.path.exists('/var/lib/shop'), os.cpu_count(), os.listdir('/run'), os.listdir('/dev/shm'))
db = sqlite3.connect('/var/lib/shop/orders.db')
db.execute('create table orders (id)')
db.execute('insert into orders values (7)')
db.commit()
print(db.execute('select * from orders').fetchall(), os.listdir('/var/lib/shop'))
first = os.stat('/var/lib/shop/orders.db')
time.sleep(5)
second = os.stat('/var/lib/shop/orders.db')
print(first == second, time.time() - second.st_mtime > 5)
os.remove('/etc/passwd')
print(os.path.exists('/etc/passwd'), 'passwd' in os.listdir('/etc'))
with open('/etc/group', 'a') as group: group.write('shop')
print(open('/etc/group').read()[:4], open('/etc/group').read()[-4:])
os.makedirs('/data/b/a'); os.makedirs('/data/b/c'); os.rename('/data/b', '/data/d')
os.chdir('/data/d')
print(os.getcwd(), os.listdir(), os.readlink('/proc/self/fd/%d' % os.open('a', 0)))
os.symlink('/etc', '/data/conf'); os.symlink('loop', '/data/loop')
print(os.path.realpath('/data/conf/group'), os.path.exists('/data/conf/../data/d'), os.path.exists('/data/loop'))
print(len(os.urandom(10_000)), len(open('/dev/urandom', 'rb').read(10_000)))
";

#[test]
fn a_machine_has_files_of_its_own_and_the_real_ones_stay_as_they_are() {
    if !has(PYTHON) {
        return;
    }
    let users = fs::read("/etc/passwd").ok();
    let text = supervised(|mut out| {
        let mut machine = Machine::new("python", false);
        let text = machine.call(PYTHON, &["-c", LOOKS_AROUND]);
        out.write_all(text.as_bytes()).expect("somebody reads");
    });
    let Some(text) = text else { return };
    assert_eq!(
        text,
        "False 2 [] []\n[(7,)] ['orders.db']\nTrue True\nFalse False\nroot shop\n/data/d ['a', 'c'] /data/d/a\n\
         /etc/group True False\n10000 10000\nCode(0)\n"
    );
    assert_eq!(fs::read("/etc/passwd").ok(), users);
    assert!(!Path::new("/data/d").exists());
}

const BUFFERED: &str = r#"
#include <dirent.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

int main(void) {
    mkdir("/var/lib/ledger", 0755);
    chdir("/var/lib/ledger");
    FILE *file = fopen("ledger.tmp", "w");
    for (int n = 0; n < 5000; n++) fprintf(file, "%d\n", n);
    fflush(file);
    fsync(fileno(file));
    fclose(file);
    if (rename("ledger.tmp", "ledger") != 0) perror("rename");
    file = fopen("/var/lib/ledger/ledger", "r+");
    fseek(file, -5, SEEK_END);
    char line[16];
    fgets(line, sizeof line, file);
    struct stat status;
    fstat(fileno(file), &status);
    printf("%s%ld bytes\n", line, (long)status.st_size);
    fclose(file);
    char name[] = "/tmp" "/------";
    memset(name + 5, 'X', 6);
    printf("%d\n", mkstemp(name) >= 0 && access(name, R_OK | W_OK) == 0);
    DIR *folder = opendir(".");
    for (struct dirent *entry; (entry = readdir(folder));) printf("%s ", entry->d_name);
    closedir(folder);
    char text[64];
    printf("%s\n", getcwd(text, sizeof text));
    return remove("ledger") == 0 && rmdir("/var/lib/ledger") == 0 ? 0 : 1;
}
"#;

#[test]
fn a_program_in_c_reads_what_it_has_written() {
    if !has(COMPILER) {
        return;
    }
    let text = supervised(|mut out| {
        let mut machine = Machine::new("c", true);
        let (source, program) = (machine.folder.join("program.c"), machine.folder.join("program"));
        fs::write(&source, BUFFERED).expect("there is room");
        let compiler = Command::new(COMPILER).env("PATH", "/usr/bin:/bin").arg("-o").args([&program, &source]).status();
        assert!(compiler.is_ok_and(|status| status.success()), "the program compiles");
        let text = machine.call(program.to_str().expect("is text"), &[]);
        out.write_all(text.as_bytes()).expect("somebody reads");
    });
    let Some(text) = text else { return };
    assert_eq!(text, "4999\n23890 bytes\n1\n. .. ledger /var/lib/ledger\nCode(0)\n");
}

#[test]
fn the_journal_knows_every_change() {
    if !has(PYTHON) {
        return;
    }
    let text = supervised(|mut out| {
        let mut machine = Machine::new("changes", true);
        let text = machine.call(PYTHON, &["-c", include_str!("changes.py")]);
        let different = differences(&mut machine);
        write!(out, "{text}{}", different.join("\n")).expect("somebody reads");
    });
    let Some(text) = text else { return };
    let (files, rest) = text.split_once('\n').expect("the number of files stands first");
    assert!(files.parse::<u32>().is_ok_and(|files| files > 20) && rest == "Code(0)\n", "{text}");
}

fn function(work: impl FnOnce() -> std::io::Result<()> + Send + 'static) -> Code {
    Code::Function(
        Vec::new(),
        Box::new(move || match work() {
            Ok(()) => 0,
            Err(error) => {
                println!("{error}");
                1
            }
        }),
    )
}

/// Replaces a file as careful programs do, for ever.
fn replace() -> std::io::Result<()> {
    let folder = Path::new("/etc/shop");
    fs::create_dir_all(folder)?;
    let number = |text: &str| text.lines().next().and_then(|line| line.parse::<u64>().ok());
    let mut next = fs::read_to_string(folder.join("prices")).ok().and_then(|text| number(&text)).unwrap_or(0);
    loop {
        next += 1;
        let mut file = File::create(folder.join("prices.new"))?;
        file.write_all(format!("{next}\n").repeat(3_000).as_bytes())?;
        file.sync_all()?;
        fs::rename(folder.join("prices.new"), folder.join("prices"))?;
        File::open(folder)?.sync_all()?;
        println!("{next}");
    }
}

#[test]
fn a_file_that_is_replaced_with_care_is_whole_after_each_power_cut() {
    let text = supervised(|mut out| {
        let mut machine = Machine::new("replaced", true);
        let mut all = 0;
        for round in 0..30_u64 {
            let text = machine.run(vec![function(replace)], 3_000_000 + round * 777_777).remove(0);
            let last = text.lines().last().and_then(|line| line.parse().ok()).unwrap_or(all);
            machine.disk.borrow_mut().cut(Cut::default()).expect("a journal was written");
            let text = fs::read_to_string(machine.root().join("etc/shop/prices")).unwrap_or_default();
            let found = text.lines().next().and_then(|line| line.parse::<u64>().ok()).unwrap_or(0);
            let is_whole = text == format!("{found}\n").repeat(if found == 0 { 0 } else { 3_000 });
            if !is_whole || found < last {
                writeln!(out, "round {round}: {last} was confirmed, and {found} found, whole: {is_whole}")
                    .expect("it is read");
            }
            all = found;
        }
        write!(out, "{}", all > 50).expect("somebody reads");
    });
    assert_eq!(text.unwrap_or("true".to_owned()), "true");
}

/// Reads its settings, and changes them without a sync.
fn configure() -> std::io::Result<()> {
    println!("{}", fs::read_to_string("/etc/shop/settings")?);
    fs::write("/etc/shop/settings", "changed")
}

#[test]
fn what_was_put_on_a_disk_is_there_and_stays_unless_it_is_changed() {
    let text = supervised(|mut out| {
        let mut machine = Machine::new("put", true);
        machine.disk.borrow_mut().put(Path::new("/etc/shop/settings"), b"open = true").expect("there is room");
        let nothing_kept = Cut { written_permille: 0, torn_permille: 0, entries_lost_permille: 1_000 };
        for _ in 0..2 {
            let text = machine.run(vec![function(configure)], u64::MAX).remove(0);
            machine.disk.borrow_mut().cut(nothing_kept).expect("a journal was written");
            out.write_all(text.as_bytes()).expect("somebody reads");
        }
    });
    let expected = "open = true\nCode(0)\nopen = true\nCode(0)\n";
    assert_eq!(text.unwrap_or(expected.to_owned()), expected);
}

/// Works alone for a while.
#[expect(clippy::disallowed_methods, reason = "it is the run's time that passes")]
fn hold() -> std::io::Result<()> {
    let now = || SystemTime::UNIX_EPOCH.elapsed().map_or(0, |time| time.as_millis());
    let file = File::create("/data/lock")?;
    file.lock()?;
    let begun = now();
    std::thread::sleep(Duration::from_millis(10));
    println!("{begun} {}", now());
    Ok(())
}

#[test]
fn processes_of_a_machine_wait_for_each_others_locks() {
    let text = supervised(|mut out| {
        let mut machine = Machine::new("locks", false);
        let texts = machine.run(vec![function(hold), function(hold)], u64::MAX);
        out.write_all(texts.concat().as_bytes()).expect("somebody reads");
    });
    let Some(text) = text else { return };
    let times = |line: &str| line.split(' ').map(str::parse::<u64>).collect::<Result<Vec<_>, _>>().ok();
    let mut held: Vec<Vec<u64>> = text.lines().filter_map(times).collect();
    held.sort();
    assert!(held.len() == 2 && held[0][1] <= held[1][0], "{text}");
}

/// Meets each fault, and says which.
fn meet() -> std::io::Result<()> {
    let mut file = File::options().read(true).write(true).create(true).truncate(false).open("/data/file")?;
    let met = |what: &str, result: std::io::Result<()>| match result {
        Ok(()) => println!("{what}: ok"),
        Err(error) => println!("{what}: {}", error.raw_os_error().unwrap_or(0)),
    };
    let written = file.write_all(&[1; 6_000]);
    met("write", written);
    let synced = file.sync_all();
    met("sync", synced);
    let read = fs::read("/data/file").map(drop);
    met("read", read);
    Ok(())
}

#[test]
fn a_disk_is_full_slow_or_broken_when_it_is_told_to_be() {
    let text = supervised(|mut out| {
        let mut machine = Machine::new("broken", true);
        let fails = Impairment { syncs_fail_permille: 1_000, reads_fail_permille: 1_000, ..Impairment::default() };
        let full = Impairment { room_bytes: Some(7_000), ..Impairment::default() };
        let slow = Impairment { write_ns: 1_000_000_000, sync_ns: 2_000_000_000, ..Impairment::default() };
        for impairment in [Impairment::default(), fails, slow, full] {
            machine.disk.borrow_mut().set_impairment(&impairment).expect("it is a file");
            // The file is there already, except where it has to grow.
            if impairment.room_bytes.is_some() {
                fs::remove_file(machine.root().join("data/file")).expect("it was written");
                machine.run(vec![function(meet)], u64::MAX);
                fs::remove_file(machine.root().join("data/file")).expect("it was written");
            }
            let before = machine.now_ns;
            let text = machine.run(vec![function(meet)], 60_000_000_000).remove(0);
            let seconds = (machine.now_ns - before) / 1_000_000_000;
            writeln!(out, "{} {seconds} s", text.replace('\n', ", ")).expect("somebody reads");
        }
    });
    let expected = "write: ok, sync: ok, read: ok, Code(0),  0 s\n\
                    write: ok, sync: 5, read: 5, Code(0),  0 s\n\
                    write: ok, sync: ok, read: ok, Code(0),  3 s\n\
                    write: 28, sync: ok, read: ok, Code(0),  0 s\n";
    assert_eq!(text.unwrap_or(expected.to_owned()), expected);
}

#[test]
fn the_same_seed_leaves_the_same_files() {
    let run = || {
        supervised(|mut out| {
            let mut machine = Machine::new("same", true);
            for round in 0..5 {
                let text = machine.run(vec![function(replace)], 5_000_000 + round * 333_333).remove(0);
                machine.disk.borrow_mut().cut(Cut::default()).expect("a journal was written");
                let files = snapshot(&machine.root());
                let files = files.iter().map(|(path, found)| (path.strip_prefix(machine.root()), found));
                let digest = dacapo_core::digest::digest_of(1, &format!("{:?}", files.collect::<Vec<_>>()));
                writeln!(out, "{} {digest:x}", text.lines().count()).expect("somebody reads");
            }
        })
    };
    assert_eq!(run(), run());
}
