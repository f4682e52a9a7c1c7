//! What copies and listings cost, in names, bytes and calls; and that programs cannot tell what is pending.

use std::{
    fs::{self, File},
    os::unix::fs::PermissionsExt as _,
    time::{Duration, UNIX_EPOCH},
};

use rustix::fs::inotify::{self, CreateFlags, ReadFlags, WatchFlags};

use super::{
    super::entry::Origin,
    programs::{PYTHON, has},
    *,
};

const NOTHING_KEPT: Cut = Cut { written_permille: 0, torn_permille: 0, entries_lost_permille: 1_000 };

/// A machine with a copy at `/data` of the folders `a`, `b` and `c`. Each has `in/1` to `in/3`, with a thousand times their digit.
fn with_copy(name: &str) -> Machine {
    let machine = Machine::new(name, true);
    let original = machine.folder.join("original");
    for (folder, digit) in ["a", "b", "c"].into_iter().flat_map(|folder| ["1", "2", "3"].map(|digit| (folder, digit))) {
        let folder = original.join(folder).join("in");
        fs::create_dir_all(&folder).unwrap();
        fs::write(folder.join(digit), digit.repeat(1_000)).unwrap();
        File::open(folder.join(digit)).unwrap().set_modified(UNIX_EPOCH + Duration::new(2_000_000_000, 7)).unwrap();
    }
    fs::write(original.join("script"), "#!/bin/sh\necho ran").unwrap();
    fs::set_permissions(original.join("script"), fs::Permissions::from_mode(0o555)).unwrap();
    machine.disk.borrow_mut().copy(&original, Path::new("/data"), Origin::Real(Vec::new())).unwrap();
    machine
}

fn python(machine: &mut Machine, script: &str) -> String {
    machine.call(PYTHON, &["-ISBc", &format!("import os; os.chdir('/data')\n{script}")])
}

/// Returns the names below a real folder; a file that has more than zeros gets a star.
fn real_names(folder: &Path) -> String {
    let name = |(path, (_, bytes)): (PathBuf, (u32, Vec<u8>))| {
        let star = if bytes.iter().any(|byte| *byte != 0) { "*" } else { "" };
        format!("{}{star}", path.strip_prefix(folder).unwrap().display())
    };
    snapshot(folder).into_iter().map(name).collect::<Vec<_>>().join(" ")
}

/// Counts the events in a real folder during some work.
fn events(folder: &Path, wanted: WatchFlags, work: impl FnOnce()) -> usize {
    let watcher = inotify::init(CreateFlags::NONBLOCK).unwrap();
    // Equal events in a row would become one.
    inotify::add_watch(&watcher, folder, WatchFlags::ALL_EVENTS).unwrap();
    work();
    let mut buffer = [std::mem::MaybeUninit::uninit(); 4_096];
    let mut reader = inotify::Reader::new(&watcher, &mut buffer);
    let all = std::iter::from_fn(|| reader.next().ok().map(|event| event.events()));
    all.filter(|event| event.intersects(ReadFlags::from_bits_retain(wanted.bits()))).count()
}

fn assert_says(expected: &str, supervise: fn(UnixStream)) {
    if let Some(text) = has(PYTHON).then(|| supervised(supervise)).flatten() {
        assert_eq!(text, expected);
    }
}

#[test]
fn only_what_is_touched_is_copied_and_a_power_cut_writes_only_what_has_changed() {
    assert_says("Code(0)\na a/in a/in/1* a/in/2* a/in/3 b c script\n[0, 1000, 0] 1", |mut out| {
        let mut machine = with_copy("touched");
        let text = python(&mut machine, "open('a/in/1').read(); os.stat('a/in/3'); open('a/in/2', 'a').write('more')");
        let cut = || drop(machine.disk.borrow_mut().cut(NOTHING_KEPT).unwrap());
        let changes = WatchFlags::MODIFY | WatchFlags::CREATE | WatchFlags::DELETE;
        let changes = events(&machine.root().join("data/a/in"), changes, cut);
        let disk = machine.disk.borrow();
        let (_, tree) = disk.journal.as_ref().unwrap();
        let held: Vec<_> = tree.children(tree.find("/data/a/in").unwrap()).map(|(.., it)| it.content.size()).collect();
        write!(out, "{text}{}\n{held:?} {changes}", real_names(&disk.root.join("data"))).unwrap();
    });
}

#[test]
fn pending_files_behave_as_any_others_also_in_a_power_cut() {
    const CHANGES: &str = "import ctypes, mmap
print(os.stat('/data/script').st_size, os.stat('/data/a').st_nlink == os.stat('a/in/..').st_nlink, flush=True)
os.system('./script')
os.rename('a', 'moved'); os.link('moved/in/1', 'also'); os.remove('moved/in/1'); os.remove('moved/in/2')
print(open('also').read(2), mmap.mmap(os.open('moved/in/3', os.O_RDONLY), 0, mmap.MAP_PRIVATE)[:2])
open('b/in/1', 'w').close()
libc = ctypes.CDLL(None); watcher = libc.inotify_init1(os.O_NONBLOCK); libc.inotify_add_watch(watcher, b'c/in', 0x306)
print(open('c/in/1').read(2), libc.read(watcher, bytes(99), 99))";
    const LOOKS: &str = "print(sorted(os.listdir()), [open(f).read()[998:] for f in ['a/in/1', 'a/in/2', 'b/in/1']])";
    let expected = "18 True\nran\n11 b'33'\n11 -1\nCode(0)\n['a', 'b', 'c', 'script'] ['11', '22', '11']\nCode(0)\n";
    assert_says(expected, |mut out| {
        let mut machine = with_copy("pending");
        let before = python(&mut machine, CHANGES);
        machine.disk.borrow_mut().cut(NOTHING_KEPT).unwrap();
        write!(out, "{before}{}", python(&mut machine, LOOKS)).unwrap();
    });
}

#[test]
fn a_saved_disk_keeps_times_and_only_names_what_was_not_touched() {
    const LOOKS: &str = "for f in 'a/in/1', 'a/in/2', 'b/in/3', 'new': print(open(f).read(1), os.stat(f).st_mtime_ns)";
    let expected =
        "a a/in a/in/1* new*\n1 2000000000000000007\n2 2000000000000000007\n3 2000000000000000007\nn 5\nCode(0)\n";
    assert_says(expected, |mut out| {
        let (mut first, mut second) = (with_copy("saves"), Machine::new("loads", true));
        python(&mut first, "open('a/in/1'); open('new', 'w').write('n'); os.utime('new', ns=(5, 5))");
        first.disk.borrow().save(&first.folder.join("made/disk")).unwrap();
        fs::rename(first.folder.join("made"), first.folder.join("moved")).unwrap();
        second.disk.borrow_mut().load(&first.folder.join("moved/disk")).unwrap();
        write!(out, "{}\n{}", real_names(&first.folder.join("moved/disk/data")), python(&mut second, LOOKS)).unwrap();
    });
}

#[test]
fn an_original_that_is_gone_ends_the_life_before_it_reads_anything() {
    assert_says("Code(0)\nStrayed\ntrue", |mut out| {
        let mut machine = with_copy("gone");
        let before = python(&mut machine, "os.stat('a/in/1')");
        fs::remove_file(machine.folder.join("original/a/in/1")).unwrap();
        let after = python(&mut machine, "print(open('a/in/1').read())");
        let error = machine.disk.borrow_mut().check().unwrap_err().to_string();
        write!(out, "{before}{after}{}", error.contains("original/a/in/1 to a simulated disk")).unwrap();
    });
}

#[test]
fn a_large_folder_is_read_twice_for_a_listing_which_lacks_what_is_removed_meanwhile() {
    const REMOVES: &str = "names = os.listdir('many'); entries = os.scandir('many'); next(entries)
for name in names[2500:]: os.remove('many/' + name)
print([entry.name for entry in entries] == names[1:2500])";
    assert_says("3000\nCode(0)\n2\nTrue\nCode(0)\n", |mut out| {
        let mut machine = Machine::new("listed", false);
        for n in 0..3_000 {
            machine.disk.borrow_mut().put(format!("/data/many/{n:0100}").as_ref(), b"").unwrap();
        }
        let lists = |machine: &mut Machine| python(machine, "print(len(os.listdir('many')))");
        // The program closes it too, which is one event with the closing before.
        let opened = events(&machine.root().join("data/many"), WatchFlags::CLOSE_NOWRITE, || {
            out.write_all(lists(&mut machine).as_bytes()).unwrap();
        });
        write!(out, "{opened}\n{}", python(&mut machine, REMOVES)).unwrap();
    });
}

#[test]
fn a_python_that_finds_no_bytecode_for_a_hundred_modules_is_noticed_once() {
    assert_says("Code(0)\nno bytecode\nCode(0)\n", |mut out| {
        let mut machine = Machine::new("uncompiled", false);
        for n in 0..250 {
            machine.disk.borrow_mut().put(format!("/data/m{n}.py").as_ref(), b"").unwrap();
        }
        for count in [50, 250] {
            let script = format!("import sys; sys.path.append('.')\nfor n in range({count}): __import__(f'm{{n}}')");
            out.write_all(python(&mut machine, &script).as_bytes()).unwrap();
        }
    });
}
