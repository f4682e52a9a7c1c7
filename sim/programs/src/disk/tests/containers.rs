//! Hosts in the folder of an image, which has `BusyBox` and little else.

use std::{fs, os::unix::fs::symlink, path::Path, process::Command, time::Duration};

use dacapo_core::ServiceName;
use dacapo_testkit::Scratch;

use crate::{
    Planned,
    prelude::*,
    program::ProgramSpec,
    root::{Attributes, MountSource, MountSpec, Root},
    system::CodeSpec,
};

/// `is COMMAND TEXT` complains unless the output ends with the text.
const PRELUDE: &str =
    r#"is() { got=$(echo $(eval "$1" 2>&1)); case $got in *"$2") ;; *) echo "wrong: $1: $got";; esac; }"#;

const APP: u32 = 70;

struct Image {
    root: Root,
    scratch: Scratch,
}

impl Image {
    fn new(test: &str) -> Option<Self> {
        let Ok(applets) = Command::new("/bin/busybox").arg("--list").output() else {
            dacapo_testkit::skip("busybox-static is not installed");
            return None;
        };
        let scratch = Scratch::new(test);
        let folder = scratch.path().canonicalize().unwrap().join("root");
        for inside in ["bin", "etc", "tmp", "run", "var/lib/deep", "data/old", "private"] {
            fs::create_dir_all(folder.join(inside)).unwrap();
        }
        fs::copy("/bin/busybox", folder.join("bin/busybox")).unwrap();
        for applet in String::from_utf8_lossy(&applets.stdout).lines().filter(|applet| *applet != "busybox") {
            symlink("/bin/busybox", folder.join("bin").join(applet)).unwrap();
        }
        for (link, target) in [("var/run", "/run"), ("settings", "/etc"), ("real", "/usr")] {
            symlink(target, folder.join(link)).unwrap();
        }
        for file in ["data/seed", "private/key", "run/kept", "closed"] {
            fs::write(folder.join(file), "of the image").unwrap();
        }
        fs::write(folder.join("etc/passwd"), "root:x:0:0::/:/bin/sh\napp:x:70:70::/:/bin/sh\n").unwrap();
        let root = Root { index: folder.with_extension("index"), folder };
        root.seal(&std::collections::BTreeMap::new(), |path| {
            let (user, mode) = match path.to_str()? {
                "/tmp" => (0, 0o1_777),
                "/private" => (0, 0o700),
                "/closed" => (0, 0),
                "/data" | "/data/seed" => (APP, 0o750),
                _ => return None,
            };
            Some(Attributes { user, group: user, mode, modified: 1_000 })
        })
        .unwrap();
        Some(Self { root, scratch })
    }

    fn host(&self, name: &str, mounts: &[MountSpec], script: &str) -> Program {
        let mut spec = ProgramSpec::new(ServiceName::of(name), 1, shell(&format!("{script}\necho done; sleep 999")));
        (spec.root, spec.mounts) = (Some(self.root.clone()), mounts.to_vec());
        spec.shared_machine = Some("machine".to_owned());
        Program { spec }.variable("PATH", "/bin")
    }
}

fn shell(script: &str) -> CodeSpec {
    CodeSpec::Command(vec!["sh".to_owned(), "-c".to_owned(), format!("{PRELUDE}\n{script}")])
}

fn volume(target: &str) -> MountSpec {
    MountSpec::new(target, MountSource::Volume("both".into()))
}

fn read_only(mount: MountSpec) -> MountSpec {
    MountSpec { is_read_only: true, ..mount }
}

/// So many scripts come to their end, and say nothing else.
fn assert_done(scripts: usize, hosts: impl IntoIterator<Item = Program>, faults: Vec<Planned>) {
    let done = promise("done", "no script complains").at_the_end(
        Vec::new(),
        |all, seen| {
            if let Seen::Said(_, text) = seen {
                all.push(text.to_string());
            }
        },
        move |all: &Vec<String>| if *all == vec!["done"; scripts] { Ok(()) } else { Err(all.join("\n")) },
    );
    let client = executable("client", 1, "/bin/sleep").argument("12").client();
    Simulation::of_programs(hosts.into_iter().chain([client]))
        .faults(Faults::calm())
        .planned(faults)
        .lasting(Duration::from_secs(12))
        .shrink_within(Duration::ZERO)
        .eventually(done)
        .check(seeds(1));
}

#[test]
fn a_container_sees_its_image_and_nothing_of_the_real_root() {
    const SCRIPT: &str = r#"
is 'ls /' 'bin closed data dev etc private proc real run settings sys tmp var'
is 'cat /var/run/kept' 'of the image'
is 'cd /settings; pwd -P; readlink /proc/self/exe' '/etc /bin/busybox'
is 'ls /proc/self/root/../usr' 'No such file or directory'
is 'touch /missing/file' 'No such file or directory'
is 'rm /real; mkdir /real; cd /real; ls -A | wc -l; ls bin' '0 ls: bin: No such file or directory'
is 'mkdir /real/bin; ls /real/bin/env' 'No such file or directory'
is 'stat -c "%u %g %a %Y %Z %h %s %d" /data' '70 70 750 1000 1000 1 4096 2049'
before=$(stat -c %i /data); touch /data/new; is 'stat -c "%i %u" /data' "$before 70"
is 'grep -c containers- /proc/self/maps' 0
is 'echo $HOSTNAME; cat /etc/hostname' 'app-0 app-0'
is 'echo 10.9.9.9 more >> /etc/hosts; cat /etc/hosts' 'app-0 10.9.9.9 more'
is 'cat /proc/self/cgroup /proc/1/cgroup' '0::/ 0::/'
is 'rm -r /var; mkdir -p /n/lib; mv /n /var; echo [$(ls /var/lib)]' '[]'
is 'chroot / id -u' 0"#;
    let Some(image) = Image::new("containers-root") else { return };
    assert_done(1, [image.host("app", &[], SCRIPT)], Vec::new());
    assert!(image.root.is_sealed() && !image.root.resolve(Path::new("/data/new")).exists());
    assert_eq!(image.root.resolve(Path::new("/../settings/passwd")), image.root.folder.join("etc/passwd"));
}

#[test]
fn permissions_hold_for_all_users_of_a_container_but_root() {
    const SCRIPT: &str = r#"
app() { su app -c "$*"; }
is 'cat /closed; stat -c " %a" /closed' 'of the image 0'
touch /tmp/roots; mkdir -m 2777 /team; chown :9 /team
for denied in 'cat /closed' 'cat /private/key' 'touch /etc/new' 'echo >> /etc/passwd' 'mkdir /new' 'rm -f /run/kept'; do
    is 'app "$denied"' 'Permission denied'
done
for denied in 'rm -f /tmp/roots' 'chmod 777 /tmp/roots' 'chown 0 /data/seed'; do is 'app "$denied"' 'not permitted'; done
is 'app "umask 077; touch /data/own /team/own"; stat -c "%u:%g %a" /data/own /team/own' '70:70 600 70:9 600'
is 'chown -R app /private; app cat /private/key' 'of the image'"#;
    let Some(image) = Image::new("containers-users") else { return };
    let mut member = image.host("member", &[], "is 'id -G; cat /data/seed' '5 70 of the image'");
    (member.spec.user, member.spec.groups) = (Some([5, 5]), vec![APP]);
    assert_done(2, [image.host("app", &[], SCRIPT), member], Vec::new());
}

#[test]
fn containers_share_exactly_what_both_mount() {
    const WRITES: &str = r"
is 'stat -c %u /data /data/seed' '70 70'
echo 1 > /data/shared; echo 2 > /private/inner/file; touch /tmp/own /dev/shm/own /etc/own
is 'ls /private' inner
is 'ln /data/shared /tmp/link' 'cross-device link'
is 'rm /etc/hosts' 'resource busy'";
    const READS: &str = r#"
sleep 3
is 'cd /var/run/a/long/way; pwd -P; readlink /var/run; cat shared /file seed' '/run/a/long/way /run 1 2 of the image'
for own in /tmp/own /dev/shm/own /etc/own /data/shared; do is "ls $own" 'No such file or directory'; done
cd /run/a/long/way
for change in 'echo > shared' 'touch shared' 'rm -f shared' 'mv shared x' 'chmod 0 shared' 'mkdir x' 'echo > /file' 'touch /x'; do
    is "$change" 'Read-only file system'
done
is 'touch /tmp/x /data/x; ls /data; stat -fc %T /tmp' 'old seed x tmpfs'"#;
    let Some(image) = Image::new("containers-mounts") else { return };
    let (source, file) = (image.scratch.path().join("source"), image.scratch.path().join("source/inner/file"));
    fs::create_dir_all(source.join("inner")).unwrap();
    fs::write(&file, "real").unwrap();
    let writer =
        image.host("writer", &[volume("/data"), MountSpec::new("/private", MountSource::Bind(source))], WRITES);
    let mounts = [
        read_only(volume("/var/run/a/long/way")),
        read_only(MountSpec::new("/file", MountSource::Bind(file.clone()))),
        read_only(MountSpec::new("/", MountSource::Image)),
        MountSpec::new("/tmp", MountSource::Memory),
        MountSpec::new("/data", MountSource::Anonymous),
    ];
    assert_done(2, [writer, image.host("reader", &mounts, READS)], Vec::new());
    assert_eq!(fs::read_to_string(file).unwrap(), "real");
}

#[test]
fn owners_outlast_preparations_and_power_cuts_and_a_tmpfs_outlasts_no_life() {
    const STEP: &str = "cd /data; rm -r seed old; touch -d @5000 made; chown 7:8 made; chmod 0 made; touch /run/stale
mkfifo /pipe; touch /one; ln /one /other";
    const SCRIPT: &str = r#"
is 'stat -c "%u:%g %a %Y" /data/made' '7:8 0 5000'
is 'echo [$(ls /data /run /run/secrets /dev/shm)]; cat /run/secrets/key' '[/data: made /dev/shm: /run: secrets /run/secrets: key] text'
is 'echo same > /one; cat /other; stat -c %F /pipe' 'same fifo'
[ -e /given ] || { mkdir -m 0 /given; chown 9 /given; }
is 'stat -c "%u %a" /given; cat /etc/hostname' '9 0 app-0'
touch /run/stale /dev/shm/stale; sync"#;
    let Some(image) = Image::new("containers-lives") else { return };
    let secret = MountSpec::new("/run/secrets/key", MountSource::Text("text".to_owned()));
    let mut app =
        image.host("app", &[volume("/data"), secret, MountSpec::new("/var/run", MountSource::Memory)], SCRIPT);
    app.spec.steps.push(shell(STEP));
    let second = |second| at(Duration::from_secs(second)).lasting(Duration::from_secs(1));
    assert_done(3, [app], vec![second(3).crash("app-0"), second(7).power_cut("app-0")]);
}

#[test]
fn no_power_cut_brings_files_of_the_image_into_a_folder_that_was_made_anew() {
    const SCRIPT: &str = "[ -e /began ] && is 'echo [$(ls /data)]' '[]'
rm -r /data; touch /began; sync; mkdir /data; sync /";
    let Some(image) = Image::new("containers-anew") else { return };
    let cut = |n: u64| at(Duration::from_secs(2 * n)).lasting(Duration::from_millis(100)).power_cut("app-0");
    assert_done(6, [image.host("app", &[], SCRIPT)], (1..=5).map(cut).collect());
}

#[test]
fn a_folder_that_is_mounted_twice_keeps_the_path_by_which_it_was_entered() {
    const SCRIPT: &str = "is 'cd /data; ls /again; mv old new && /bin/pwd -P' 'seed /data'
is 'cd /again; ls /data; touch x' 'Read-only file system'";
    let Some(image) = Image::new("containers-twice") else { return };
    assert_done(1, [image.host("app", &[volume("/data"), read_only(volume("/again"))], SCRIPT)], Vec::new());
}

#[test]
fn a_lock_on_a_file_of_the_image_excludes_the_processes_of_its_own_host() {
    const C: &str = "int flock(int, int), printf(const char *, ...);
int main(int count, char **words) { printf(\"%d \", flock(0, (count > 1 ? 1 : 2) | 4)); }";
    const SCRIPT: &str = "exec 7< /closed 8< /data
is '/lock <&7; /lock s < /closed; echo >> /closed; /lock < /closed' '0 -1 -1'
is '/lock s <&8; /lock s < /data; /lock < /data; touch /data/new; /lock < /data' '0 0 -1 -1'
exec 7< /run/kept; echo >> /run/kept; exec 9< /run/kept
is '/lock < /closed; /lock <&9; /lock <&7' '0 0 -1'";
    let Some(image) = Image::new("containers-locks") else { return };
    let (source, program) = (image.scratch.path().join("lock.c"), image.scratch.path().join("lock"));
    fs::write(&source, C).unwrap();
    assert!(Command::new("cc").args(["-static", "-o"]).args([&program, &source]).status().unwrap().success());
    assert_done(2, ["one", "other"].map(|name| image.host(name, &[], SCRIPT).copy(&program, "/lock")), Vec::new());
}
