//! `ioctl`, `fcntl` and `prctl`: each command is simulated, known to be harmless, or refused by its number.

use crate::{
    abi::{self, errno, nr},
    descriptors, files, interfaces,
    life::{life, own},
    output, process,
    raw::{self, Arguments, failed},
    scheduling, threads, waiting,
};

/// `ioctl`
///
/// # Safety
/// If the command takes a pointer, the third argument is valid for the structure of that command.
pub(crate) unsafe fn of_device(arguments: Arguments) -> isize {
    /// `TIOCOUTQ`, `FIONREAD`, `FIONCLEX`, `FIOCLEX`, `SIOCATMARK`
    const HARMLESS: [u32; 5] = [0x5411, 0x541b, 0x5450, 0x5451, 0x8905];
    const FIOASYNC: u32 = 0x5452;
    const FICLONE: u32 = 0x4004_9409;
    const FICLONERANGE: u32 = 0x4020_940d;
    let command = arguments[1] as u32;
    // The second byte of a command is its group.
    let is_for_terminal = (command >> 8) as u8 == b'T';
    if command as usize == abi::FIONBIO {
        waiting::forget_flags();
    }
    match command {
        _ if descriptors::is_reserved(arguments[0] as i32) => failed(errno::EBADF),
        // SAFETY: the command is unchanged, and the caller guarantees that the third argument is valid for it.
        _ if command as usize == abi::FIONBIO || HARMLESS.contains(&command) => unsafe {
            raw::call(nr::IOCTL, arguments)
        },
        // Ignored, like `F_SETOWN`: no signal for I/O is ever sent.
        FIOASYNC => 0,
        // These are unsupported, as on ext4, so programs copy instead.
        FICLONE | FICLONERANGE => failed(errno::EOPNOTSUPP),
        _ if raw::flags(arguments[0] as i32) < 0 => failed(errno::EBADF),
        // SAFETY: the caller guarantees the structure of the command.
        _ if is_for_terminal => unsafe { output::tty_ioctl(arguments[0] as i32, command, arguments[2]) },
        // SAFETY: the caller guarantees the structure of the command.
        _ => unsafe { interfaces::ask(command, arguments[2]) }
            .unwrap_or_else(|| process::refuses_number(b"ioctl", command.into(), errno::ENOTTY)),
    }
}

/// `fcntl`
///
/// # Safety
/// If the command takes a pointer, the third argument is valid for the structure of that command.
pub(crate) unsafe fn of_file(me: usize, arguments: Arguments) -> isize {
    /// `F_GETFD`, `F_SETFD`, `F_GETFL`, `F_SETFL`; the size of a pipe; seals.
    const HARMLESS: [i32; 8] = [1, 2, 3, 4, 1_031, 1_032, 1_033, 1_034];
    /// Signal-driven I/O: `F_SETOWN`, `F_GETOWN`, `F_SETSIG`, `F_GETSIG`, `F_SETOWN_EX`. No such signal is ever sent.
    const IGNORED: [i32; 5] = [8, 9, 10, 11, 15];
    /// `F_GETLK`, `F_OFD_GETLK`
    const LOCK_QUERIES: [i32; 2] = [5, 36];
    const F_UNLCK: i16 = 2;
    let (fd, command) = (arguments[0] as i32, arguments[1] as i32);
    if command == abi::F_SETFL {
        waiting::forget_flags();
    }
    // SAFETY: the caller guarantees that the third argument is valid for its command. A non-blocking lock command reads
    // the same `struct flock` as its blocking form.
    let fcntl = |command: i32| unsafe { raw::call(nr::FCNTL, [fd as usize, command as usize, arguments[2], 0, 0, 0]) };
    match command {
        _ if descriptors::is_reserved(fd) => failed(errno::EBADF),
        abi::F_DUPFD | abi::F_DUPFD_CLOEXEC => descriptors::duplicated(fd, fcntl(command)),
        // A file of the real machine is never locked, since real processes and other runs would see the lock.
        abi::F_SETLK | abi::F_OFD_SETLK | abi::F_SETLKW | abi::F_OFD_SETLKW if files::real::is_real(fd) => 0,
        abi::F_SETLK | abi::F_OFD_SETLK => fcntl(command),
        // Blocking in the kernel would keep the turn from the lock's holder, so this retries the non-blocking command.
        abi::F_SETLKW | abi::F_OFD_SETLKW => loop {
            let result = fcntl(if command == abi::F_SETLKW { abi::F_SETLK } else { abi::F_OFD_SETLK });
            if !matches!(-result as i32, errno::EAGAIN | errno::EACCES) {
                return result;
            }
            if let Some(interrupted) = files::transfer::await_lock(me) {
                return interrupted;
            }
        },
        _ if LOCK_QUERIES.contains(&command) && files::real::is_real(fd) => {
            // SAFETY: the caller guarantees a writable `struct flock`, which begins with the kind of the lock.
            unsafe { (arguments[2] as *mut i16).write(F_UNLCK) };
            0
        }
        _ if LOCK_QUERIES.contains(&command) => {
            let result = fcntl(command);
            // SAFETY: the caller guarantees a writable `struct flock`, whose seventh word is the holder's process.
            let holder = unsafe { &mut *(arguments[2] as *mut i32).add(6) };
            if result == 0 && *holder > 0 {
                // The kernel has given a real process id, and the program needs the simulated one.
                *holder = life().pid_of(*holder);
            }
            result
        }
        _ if HARMLESS.contains(&command) => fcntl(command),
        _ if IGNORED.contains(&command) => 0,
        _ => process::refuses_number(b"fcntl", u64::from(command as u32), errno::EINVAL),
    }
}

/// `prctl`
///
/// # Safety
/// Every pointer among the arguments is valid for what the command reads or writes through it.
pub(crate) unsafe fn of_process(arguments: Arguments) -> isize {
    const SET_PDEATHSIG: u32 = 1;
    const GET_PDEATHSIG: u32 = 2;
    const KEEP_CAPABILITIES: u32 = 8;
    const SET_NAME: u32 = 15;
    const GET_NAME: u32 = 16;
    const READ_BOUNDING_SET: u32 = 23;
    const LAST_CAPABILITY: usize = 40;
    const LAST_SIGNAL: usize = 64;
    /// Reads the auxiliary vector. When it fails, libraries read the vector from `/proc` instead.
    const GET_AUXV: u32 = 0x4155_5856;
    #[rustfmt::skip]
    const HARMLESS: &[u32] = &[
        3, 4, // core dumps
        29, 30, 41, 42, 0x5356_4d41, // slack of timers, huge pages, names of mappings
        21, 38, 39, 52, // what protects the process
        50, 51, 55, 56, // vectors and tagged addresses of aarch64
    ];
    /// `PR_GET_KEEPCAPS`, `PR_CAPBSET_DROP`, the secure bits, `PR_CAP_AMBIENT`, `PR_SET_CHILD_SUBREAPER`, `PR_SET_PTRACER`.
    const IGNORED: &[u32] = &[7, 24, 27, 28, 47, 36, 0x5961_6d61];
    let value = arguments[1];
    match arguments[0] as u32 {
        SET_PDEATHSIG if value > LAST_SIGNAL => failed(errno::EINVAL),
        command @ (SET_PDEATHSIG | GET_PDEATHSIG | SET_NAME | GET_NAME) => {
            // SAFETY: the caller guarantees a writable `int`, a C string, or 16 writable bytes, as the command says.
            unsafe {
                match command {
                    SET_PDEATHSIG => own().death_signal.set(value as i32),
                    GET_PDEATHSIG => (value as *mut i32).write_unaligned(own().death_signal.get()),
                    SET_NAME => set_name(core::ffi::CStr::from_ptr(value as *const _).to_bytes()),
                    _ => (value as *mut [u8; 16]).write(threads::running().name.get()),
                }
            }
            0
        }
        KEEP_CAPABILITIES => {
            crate::family::users::keep_capabilities(value != 0);
            0
        }
        READ_BOUNDING_SET if value <= LAST_CAPABILITY => (scheduling::BOUNDING_SET >> value & 1) as isize,
        READ_BOUNDING_SET | GET_AUXV => failed(errno::EINVAL),
        // SAFETY: the command is unchanged, and the caller guarantees its pointers.
        command if HARMLESS.contains(&command) => unsafe { raw::call(nr::PRCTL, arguments) },
        command if IGNORED.contains(&command) => 0,
        command => process::refuses_number(b"prctl", command.into(), errno::EINVAL),
    }
}

/// Names the running thread. The name of the main thread is also that of its process.
fn set_name(name: &[u8]) {
    threads::running().set_name(name);
    if threads::number(threads::running_index()) == own().number.get() as u64 {
        own().name.set(name);
    }
}
