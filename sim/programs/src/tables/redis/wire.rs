//! Parses RESP 2 frames, and runs a session with a Redis server. Unlike the traffic parser, this keeps all bytes of a value.

use std::{collections::BTreeMap, net::Ipv4Addr};

use crate::tables::{
    logins::Accounts,
    stream::{Failure, Link, Stream},
};

/// The user of a login that names none.
const DEFAULT_USER: &str = "default";

/// A command with its arguments.
pub(super) type Words = Vec<Vec<u8>>;

/// The logins to try at a server. The one that has worked is the first.
#[derive(Debug, Default)]
pub(crate) struct Logins(Vec<Login>);

/// The arguments of `AUTH`. Without any, it is not sent.
type Login = Vec<String>;

/// A connection on which a login has worked.
pub(crate) struct Session<'a>(Stream<'a>);

/// The strings and numbers of a reply. Nil has none.
pub(super) struct Reply(pub(super) Vec<Vec<u8>>);

/// What the start of a client's bytes contains.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum Frame {
    /// A command, and how many bytes it takes.
    Whole(Words, usize),
    Partial,
    Foreign,
}

impl Logins {
    /// `settings` holds the server's arguments, variables and configuration files.
    pub(crate) fn of(accounts: &Accounts, settings: &str) -> Self {
        let mut pairs = Vec::new();
        for line in settings.lines().filter(|line| !line.trim_start().starts_with('#')) {
            let words = shlex::split(line).unwrap_or_default();
            let mut user = DEFAULT_USER;
            for (word, next) in words.iter().zip(words.iter().skip(1)) {
                // A password follows `requirepass`, or a `>` in the rules of an ACL's user.
                match word.trim_start_matches("--") {
                    "requirepass" => pairs.push((DEFAULT_USER.to_owned(), next.clone())),
                    "user" => user = next,
                    _ => pairs.extend(next.strip_prefix('>').map(|password| (user.to_owned(), password.to_owned()))),
                }
            }
        }
        pairs.extend(accounts.logins(DEFAULT_USER).into_iter().map(|login| (login.user, login.password)));
        let mut logins = vec![Login::new()];
        for (user, password) in pairs {
            let login = if user.is_empty() || user == DEFAULT_USER { vec![password] } else { vec![user, password] };
            if !logins.contains(&login) {
                logins.push(login);
            }
        }
        Self(logins)
    }
}

impl<'a> Session<'a> {
    /// Connects from the server's own host, which protected mode allows.
    pub(crate) fn open(link: &'a mut dyn Link, port: u16, logins: &mut Logins) -> Result<Self, Failure> {
        let mut session = Self(Stream::connect(link, Ipv4Addr::LOCALHOST.to_bits(), Some(port))?);
        for nth in 0..logins.0.len() {
            match session.log_in(&logins.0[nth]) {
                Ok(()) => {
                    logins.0[..=nth].rotate_right(1);
                    return Ok(session);
                }
                Err(Failure::Refused(_)) => {}
                Err(other) => return Err(other),
            }
        }
        let why = "it accepts no login that the services' settings name; give a service REDIS_PASSWORD";
        Err(Failure::Refused(why.to_owned()))
    }

    /// The number of keys in each database that is not empty.
    pub(super) fn sizes(&mut self) -> Result<BTreeMap<u32, usize>, Failure> {
        let size = |line: &str| {
            let (database, counts) = line.strip_prefix("db")?.split_once(":keys=")?;
            Some((database.parse().ok()?, counts.split(',').next()?.parse().ok()?))
        };
        Ok(self.request(&[b"INFO", b"keyspace"])?.text().lines().filter_map(size).collect())
    }

    pub(super) fn select(&mut self, database: u32) -> Result<(), Failure> {
        self.request(&[b"SELECT", database.to_string().as_bytes()]).map(drop)
    }

    /// The names of all keys of the selected database.
    pub(super) fn names(&mut self) -> Result<Vec<Vec<u8>>, Failure> {
        let (mut names, mut cursor) = (Vec::new(), b"0".to_vec());
        loop {
            let mut reply = self.request(&[b"SCAN", &cursor, b"COUNT", b"10000"])?.0.into_iter();
            cursor = reply.next().ok_or_else(Failure::malformed)?;
            names.extend(reply);
            if cursor == b"0" {
                return Ok(names);
            }
        }
    }

    pub(super) fn request(&mut self, command: &[&[u8]]) -> Result<Reply, Failure> {
        self.0.send(&[&encoded(command)])?;
        self.reply()
    }

    /// Sends [encoded] commands in one round trip. The session stays usable if one is refused.
    pub(super) fn pipeline(&mut self, commands: &[Vec<u8>]) -> Result<Vec<Reply>, Failure> {
        self.0.send(&[&commands.concat()])?;
        let (mut replies, mut refusal) = (Vec::new(), None);
        for _ in commands {
            match self.reply() {
                Err(Failure::Refused(why)) => refusal = refusal.or(Some(why)),
                other => replies.push(other?),
            }
        }
        refusal.map_or(Ok(replies), |why| Err(Failure::Refused(why)))
    }

    fn log_in(&mut self, login: &Login) -> Result<(), Failure> {
        if !login.is_empty() {
            let mut command: Vec<&[u8]> = vec![b"AUTH"];
            command.extend(login.iter().map(String::as_bytes));
            self.request(&command)?;
        }
        self.sizes().map(drop)
    }

    /// Nested lists are flattened.
    fn reply(&mut self) -> Result<Reply, Failure> {
        let (mut values, mut left) = (Vec::new(), 1_usize);
        while left > 0 {
            left -= 1;
            let line = self.line()?;
            let (kind, rest) = line.split_first().ok_or_else(Failure::malformed)?;
            // `+` is a simple string, `:` a number, `$` a string with a length, `*` a list, and `-` an error. The length -1 is nil.
            match (kind, number(rest)) {
                (b'+' | b':', _) => values.push(rest.to_vec()),
                (b'$', Some(length)) => values.push(self.0.take(length + 2)?[..length].to_vec()),
                (b'*', Some(members)) => left += members,
                (b'$' | b'*', None) => {}
                (b'-', _) => return Err(failure(&String::from_utf8_lossy(rest))),
                _ => return Err(Failure::malformed()),
            }
        }
        Ok(Reply(values))
    }

    fn line(&mut self) -> Result<Vec<u8>, Failure> {
        let mut line = Vec::new();
        while !line.ends_with(b"\r\n") {
            line.extend_from_slice(self.0.take(1)?);
        }
        line.truncate(line.len() - 2);
        Ok(line)
    }
}

impl Reply {
    pub(super) fn text(&self) -> String {
        String::from_utf8_lossy(&self.0.concat()).into_owned()
    }
}

impl Frame {
    pub(super) fn of(bytes: &[u8]) -> Self {
        Self::whole(bytes).unwrap_or_else(|other| other)
    }

    fn whole(bytes: &[u8]) -> Result<Self, Self> {
        let (count, mut rest) = Self::head(b'*', bytes)?;
        let mut words = Vec::new();
        for _ in 0..count {
            let (length, body) = Self::head(b'$', rest)?;
            rest = body.get(length + 2..).ok_or(Self::Partial)?;
            words.push(&body[..length]);
        }
        Ok(Self::Whole(words.into_iter().map(<[u8]>::to_vec).collect(), bytes.len() - rest.len()))
    }

    /// The number in a line such as `$5`, and what follows that line.
    fn head(kind: u8, bytes: &[u8]) -> Result<(usize, &[u8]), Self> {
        let (first, rest) = bytes.split_first().ok_or(Self::Partial)?;
        let (digits, end) = rest.split_at(rest.iter().take_while(|byte| byte.is_ascii_digit()).count());
        match end {
            _ if *first != kind => Err(Self::Foreign),
            [] | [b'\r'] => Err(Self::Partial),
            [b'\r', b'\n', rest @ ..] => Ok((number(digits).ok_or(Self::Foreign)?, rest)),
            _ => Err(Self::Foreign),
        }
    }
}

pub(super) fn encoded(command: &[&[u8]]) -> Vec<u8> {
    let mut bytes = format!("*{}\r\n", command.len()).into_bytes();
    for word in command {
        bytes.extend([format!("${}\r\n", word.len()).as_bytes(), word, b"\r\n"].concat());
    }
    bytes
}

fn number(digits: &[u8]) -> Option<usize> {
    Some(str::from_utf8(digits).ok()?.parse::<u32>().ok()? as usize)
}

/// Converts an error reply. Cuts off the arguments that the error for an unknown command quotes, since they may be secrets.
fn failure(error: &str) -> Failure {
    let why = error.split(", with args").next().unwrap_or_default().to_owned();
    if why.starts_with("LOADING") { Failure::Unavailable(why) } else { Failure::Refused(why) }
}
