//! A thread may wait for another by asking under a lock, without any system call.

#![cfg(target_os = "linux")]

use crate::support::trial::Trial;

const ASKS: &str = r#"
#include <pthread.h>
#include <stdio.h>
#include <unistd.h>
pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
int done;
void *work(void *none) { usleep(100); pthread_mutex_lock(&lock); done = 1; pthread_mutex_unlock(&lock); return none; }
int main() {
    pthread_t other;
    pthread_create(&other, 0, work, 0);
    pthread_mutex_lock(&lock);
    while (!done) { pthread_mutex_unlock(&lock); pthread_mutex_lock(&lock); }
    puts("the other thread has run");
}"#;

#[test]
fn a_loop_of_locks_gives_way_in_a_run_that_switches_no_threads() {
    let trial = Trial::of("lock-loop");
    let Some(()) = trial.compile("cc", "asks", ASKS) else { return };
    // The run that records a test has no variations.
    let words = ["sim", "--program", "p=sleep 999", "--test", "./asks; false"];
    crate::support::trial::assert_prints(
        &crate::support::trial::printed(&trial, &words),
        2,
        &["the other thread has run"],
    );
}
