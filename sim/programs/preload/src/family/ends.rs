//! How processes stop and end, and how their parents wait for that.

use core::sync::atomic::Ordering::{Relaxed, SeqCst};

use super::fork;
use crate::{
    abi::{self, errno},
    attended, descriptors, ipc,
    life::{Member, life, news, own},
    message::Message,
    processor::Info,
    raw::{self, Arguments, failed},
    shared_page::{ABORTED, ENDED},
    signals::{self, Origin, bit},
    threads::{self, Wait, Woken, births, turns},
};

/// The low byte of the status of a process that is stopped.
const STOPPED: i32 = 0x7f;

const WNOHANG: usize = 1;
const WSTOPPED: usize = 2;
const WEXITED: usize = 4;
const WNOWAIT: usize = 0x0100_0000;

/// Ends this process with a `wait` status: a signal, or an exit code in the second byte. The host ends with its first process.
pub(crate) fn end(status: i32) -> ! {
    life().await_run();
    attended::on_exit(status);
    let (life, member) = (life(), own());
    if member.number.get() == 1 {
        if status == 0 && life.living().filter(|it| !it.is_added.get()).count() > 1 {
            Message::LeftOrphans.send();
        }
        let has_exited = status as u8 == 0;
        let ended = if has_exited { ENDED | (status as u32 >> 8) } else { ABORTED | status as u32 };
        life.page.ended.store(ended, SeqCst);
    } else {
        clean_up(member, status);
    }
    life.leaving.store(member.os_pid.swap(0, Relaxed), Relaxed);
    life.wake_supervisor();
    raw::exit(0)
}

fn clean_up(member: &Member, status: i32) {
    // Only a process that the supervisor has added has no parent.
    if member.parent.get() == 0 {
        Message::AddedEnded(status as u32).send();
    } else if attended::is_crash(status) && !member.is_added.get() {
        Message::Crashed { pid: member.number.get() as u32, signal: status as u32, name: &*fork::name() }.send();
    }
    births::keep_only_running();
    descriptors::close_all(|_| true);
    ipc::memory::detach_all();
    ipc::semaphores::undo();
    fork::release_parent();
    for child in life().all().filter(|other| other.parent.get() == member.number.get()) {
        child.parent.set(1);
        child.is_orphan.set(true);
        child.lent.is_awaited.set(false);
        match child.death_signal.get() {
            // Setting the number to 0 frees the slot of a process: here that of a zombie.
            _ if !child.is_alive() => child.number.set(0),
            0 => {}
            signal => signals::post(child, signal, Origin::own(0)),
        }
    }
    threads::touch_all();
    life().broadcast(news::MEMORY, None);
    member.wanted_news.set(0);
    member.wait_status.set(status + 1);
    match life().member(member.parent.get()).filter(|_| !member.is_orphan.get()) {
        Some(parent) if parent.ignored.get() & bit(abi::SIGCHLD) == 0 => {
            signals::post(parent, abi::SIGCHLD, origin(member));
        }
        // Nobody will wait for this process, so it leaves no zombie.
        parent => {
            parent.inspect(|parent| parent.notify(news::OTHER));
            member.number.set(0);
        }
    }
}

/// Stops this process until it gets `SIGCONT`.
pub(crate) fn stop(signal: i32) {
    own().is_stopped.set(true);
    own().wait_status.set((signal << 8 | STOPPED) + 1);
    life().member(own().parent.get()).inspect(|parent| parent.notify(news::OTHER));
    turns::await_news();
    own().wait_status.set(0);
}

/// Returns a child's change of state, as `SIGCHLD` and `waitid` report it.
fn origin(child: &Member) -> Origin {
    let status = child.wait_status.get() - 1;
    let (code, status) = match status & 0xff {
        0 => (1, status >> 8),       // `CLD_EXITED`
        STOPPED => (5, status >> 8), // `CLD_STOPPED`
        signal => (2, signal),       // `CLD_KILLED`
    };
    Origin { code, process: child.number.get(), user: child.users.get().user(), value: status as usize }
}

/// Returns a child that has ended or stopped, with its status. Returns `None` if there is none yet and `WNOHANG` is set.
/// `target` is a process id, a negated group id, 0 for this process's group, or -1 for any child.
fn wait(me: usize, target: i32, options: usize) -> Result<Option<(Origin, i32)>, isize> {
    let is_target = |child: &&Member| match target {
        _ if child.parent.get() != own().number.get() || child.is_orphan.get() => false,
        -1 => true,
        0 => child.group.get() == own().group.get(),
        ..-1 => child.group.get() == target.wrapping_neg(),
        1.. => child.number.get() == target,
    };
    let is_reported = |child: &&Member| {
        let needed_option = if child.is_alive() { WSTOPPED } else { WEXITED };
        child.wait_status.get() != 0 && options & needed_option != 0
    };
    let mut woken = Woken::There;
    loop {
        if let Some(child) = life().all().filter(is_target).find(is_reported) {
            let change = (origin(child), child.wait_status.get() - 1);
            if options & WNOWAIT == 0 {
                child.wait_status.set(0);
                child.number.change(|number| if child.is_alive() { number } else { 0 });
            }
            return Ok(Some(change));
        }
        match woken {
            _ if !life().all().any(|child| is_target(&child)) => return Err(failed(errno::ECHILD)),
            _ if options & WNOHANG != 0 => {
                crate::waiting::count_idle_poll(me);
                return Ok(None);
            }
            Woken::Interrupted { restarts } => return Err(signals::interrupted(restarts)),
            _ => woken = threads::wait(me, Wait::Anything, None),
        }
    }
}

/// # Safety
/// `usage` is null or points to a writable `struct rusage`.
unsafe fn write_zero_usage(usage: usize) {
    if usage != 0 {
        // SAFETY: the caller guarantees these 144 bytes.
        unsafe { (usage as *mut [i64; 18]).write_unaligned([0; 18]) };
    }
}

/// `wait4`
///
/// # Safety
/// `out` is null or points to a writable `int`, and `usage` is null or points to a writable `struct rusage`.
pub(crate) unsafe fn wait4(me: usize, [target, out, options, usage, ..]: Arguments) -> isize {
    let (origin, status) = match wait(me, target as i32, options | WEXITED) {
        Ok(Some(change)) => change,
        other => return other.err().unwrap_or(0),
    };
    // SAFETY: the caller guarantees both.
    unsafe {
        if out != 0 {
            (out as *mut i32).write_unaligned(status);
        }
        write_zero_usage(usage);
    }
    origin.process as isize
}

/// `waitid`
///
/// # Safety
/// `out` is null or points to a writable `siginfo_t`, and `usage` is null or points to a writable `struct rusage`.
pub(crate) unsafe fn waitid(me: usize, [kind, id, out, options, usage, _]: Arguments) -> isize {
    let target = match (kind as u32, id as i32) {
        (0, _) => -1,                  // `P_ALL`
        (1, process @ 1..) => process, // `P_PID`
        (2, group @ 0..) => -group,    // `P_PGID`
        _ => return failed(errno::EINVAL),
    };
    let info = match wait(me, target, options) {
        Ok(change) => change.map_or([0; 32], |(origin, _)| origin.info(abi::SIGCHLD)),
        Err(error) => return error,
    };
    // SAFETY: the caller guarantees both.
    unsafe {
        if out != 0 {
            (out as *mut Info).write_unaligned(info);
        }
        write_zero_usage(usage);
    }
    0
}
