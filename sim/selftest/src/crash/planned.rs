//! Crash runs with planned faults, for situations that only one random run in hundreds reaches.

use super::*;

/// A sync of the write-ahead log fails, and the process dies before it recovers. The next process reads from the
/// system's cache what the disk does not have, and the power fails at its `nth` write. The *spare* is a file by which the
/// store repairs that. Unless `with_spare`, it is removed before the last start.
fn cut_in_the_opening_after_a_failed_sync(seed: u64, nth: u64, with_spare: bool) -> Result<(), Difference> {
    let mut run = Run::new(seed, Medium::Failing, Omissions::default());
    run.options = Options { ids_kib: 1, ..Options::default() };
    run.set_faults(DiskCondition::default());
    let mut store = run.open()?;
    let term = run.recover(&mut store)?.term;
    run.run_commits(&mut store, term, 6, Death::Quiet, &DiskCondition::default())?;
    // The next log is then short, and cannot repair pages of the file by chance.
    run.end_incarnation(Some(store), Ending::Close);

    run.set_faults(DiskCondition::default());
    let mut store = run.open()?;
    let term = run.recover(&mut store)?.term;
    run.set_faults(DiskCondition { syncs_fail_permille: 1_000, ..DiskCondition::default() });
    let commit = run.draw_commit(term);
    assert!(matches!(store.commit(&commit), Err(StoreError::Io(_))), "the sync fails");
    run.doubtful = Some(commit);
    run.end_incarnation(Some(store), Ending::Kill);

    run.set_faults(DiskCondition { dies_at_write: Some(nth), ..DiskCondition::default() });
    let store = run.open().ok();
    run.end_incarnation(store, Ending::Power);
    if !with_spare {
        run.disk.remove("store.db-spare-whole");
    }

    run.set_faults(DiskCondition::default());
    let mut store = run.open()?;
    run.recover(&mut store)?;
    run.expected.check_all(&mut store)?;
    Ok(store.check()?)
}

#[test]
fn the_spare_saves_a_store_whose_opening_after_a_failed_sync_is_cut_short() {
    let cases = || (1..=4).flat_map(|seed| (1..=30).map(move |nth| (seed, nth)));
    for (seed, nth) in cases() {
        let result = cut_in_the_opening_after_a_failed_sync(seed, nth, true);
        assert!(result.is_ok(), "seed {seed}, write {nth}: {result:?}");
    }
    let needs_it = |(seed, nth)| cut_in_the_opening_after_a_failed_sync(seed, nth, false).is_err();
    assert!(cases().any(needs_it), "none of these loses anything without the spare, so they do not test it");
}
