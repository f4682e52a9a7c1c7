//! A following backup whose bus stops, or whose file is damaged.

use std::{fs, os::unix::fs::FileExt as _, path::Path};

use dacapo_backends::backup_lag::LatestBackup;

use crate::support::{Running, Scratch, dacapo, ends, postgres::until};

/// A bus that logs into the file `log`, and a follower that has caught up with it.
struct Site {
    bus: Running,
    follower: Running,
    url: String,
    scratch: Scratch,
}

impl Site {
    fn new(test: &str) -> Self {
        let scratch = Scratch::new(test);
        let (bus, url) = serve(&scratch);
        publish(&scratch, &url);
        let follower = follow(&scratch, &url);
        until("the backup is noted", || LatestBackup::of_store(&scratch.join("bus.db")).is_some());
        Self { bus, follower, url, scratch }
    }

    /// Publishes a last event, and returns the log of the bus.
    fn stop(&mut self) -> String {
        publish(&self.scratch, &self.url);
        assert_eq!(self.bus.end(), Some(0));
        fs::read_to_string(self.scratch.join("log")).expect("can be read")
    }
}

fn serve(directory: &Path) -> (Running, String) {
    let log = fs::File::create(directory.join("log")).expect("is made");
    let mut bus =
        Running::of(dacapo(directory).args(["serve", "--db", "bus.db", "--listen", "127.0.0.1:0"]).stderr(log));
    let url = bus.line()["bus"].as_str().expect("says where").to_owned();
    (bus, url)
}

fn publish(directory: &Path, url: &str) {
    ends(0, directory, &format!("publish --type Paid --key shop --bus {url}"));
}

fn follow(directory: &Path, url: &str) -> Running {
    Running::start(directory, &["backup", "--follow", "--bus", url, "-o", "current.db"])
}

#[test]
fn a_bus_that_stops_in_order_lets_its_follower_catch_up() {
    let mut site = Site::new("stop-followed");
    let log = site.stop();
    assert!(log.contains("holds everything, up to position 2"), "{log}");
    site.follower.kill();
    assert!(ends(0, &site.scratch, "restore current.db --db new.db").contains("up to position 2"));
}

#[test]
fn a_bus_that_stops_without_its_follower_says_what_the_backup_lacks() {
    let mut site = Site::new("stop-unfollowed");
    site.follower.kill();
    let log = site.stop();
    assert!(log.contains("may lack the events at positions 2 to 2"), "{log}");
}

#[test]
fn a_bus_that_no_follower_has_reached_does_not_trust_the_position_of_the_last_one() {
    let mut site = Site::new("stop-never-followed");
    site.follower.kill();
    site.stop();
    let note = site.scratch.join("bus.db.follower");
    fs::write(&note, r#"{"name":"current.db","position":900,"complete_at":1}"#).expect("is written");
    (site.bus, site.url) = serve(&site.scratch);
    let log = site.stop();
    assert!(log.contains("has not followed this bus, and may lack any event"), "{log}");
}

#[test]
fn after_a_clean_stop_a_follower_checks_its_files_first_only_if_they_have_changed() {
    let mut site = Site::new("follower-goes-on");
    assert_eq!(site.follower.end(), Some(0));
    let path = site.scratch.join("current.db");
    let first_line = || {
        let log = site.scratch.join("said");
        let mut command = dacapo(&site.scratch);
        command.args(["backup", "--follow", "--bus", &site.url, "-o", "current.db"]);
        let mut follower = command.stdout(fs::File::create(&log).expect("is made")).spawn().expect("starts");
        let said = || fs::read_to_string(&log).expect("can be read");
        until("it follows", || said().contains("and following"));
        rustix::process::kill_process(rustix::process::Pid::from_child(&follower), rustix::process::Signal::TERM)
            .expect("runs");
        assert!(follower.wait().expect("ends").success());
        said().lines().next().unwrap_or_default().to_owned()
    };
    assert!(first_line().contains("and following"));
    fs::File::open(path).and_then(|file| file.set_modified(std::time::UNIX_EPOCH)).expect("is changed");
    assert!(first_line().contains("checking its files"));
    assert!(site.stop().contains("since it got SIGTERM"));
}

#[test]
fn a_follower_reports_damage_before_it_is_current_again() {
    let mut site = Site::new("follower-mends");
    assert!(
        ends(0, &site.scratch, "doctor --db bus.db --listen 127.0.0.1:0").contains("on the same disk as the store")
    );
    site.follower.kill();
    let file = fs::File::options().write(true).open(site.scratch.join("current.db")).expect("is there");
    file.write_all_at(&[0; 4_096], 4_096).expect("is written");
    drop(file);
    assert!(ends(0, &site.scratch, "restore current.db --db new.db").contains("its twin current.db.next was restored"));
    let mut follower = follow(&site.scratch, &site.url);
    assert_eq!(follower.line()["state"], "damaged");
    assert_eq!(follower.line()["state"], "current");
    ends(0, &site.scratch, "verify --db current.db");
}
