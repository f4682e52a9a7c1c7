//! Collects the users and passwords that the simulated services were given for their databases, as logins to try.
//!
//! The administrator comes first, from the server's own host: it may read all tables, and often needs no password there.

use std::net::Ipv4Addr;

use percent_encoding::percent_decode_str;
use serde::{Deserialize, Serialize};

/// At most this many logins are tried at one server.
const LOGINS_MAX: usize = 48;

#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord, Serialize, Deserialize)]
pub(super) struct Login {
    pub(super) user: String,
    pub(super) password: String,
    /// The source address of the connection.
    pub(super) from: u32,
}

/// The users and passwords in the settings of some services, in their order.
#[derive(Debug, Default)]
pub(crate) struct Credentials {
    /// Users with their passwords, from URLs.
    pairs: Vec<(String, String)>,
    pub(crate) users: Vec<String>,
    passwords: Vec<String>,
}

impl Credentials {
    /// Scans a variable, or an argument (with an empty `name`). Its value may be a URL or a connection string.
    pub(crate) fn add(&mut self, name: &str, value: &str) {
        self.add_named(name, value);
        for (name, value) in value.split([' ', ';', '&', '?']).filter_map(|part| part.split_once('=')) {
            self.add_named(name, value.trim_matches(['\'', '"']));
        }
        if let Some((before_host, _)) = value.rsplit_once('@') {
            let user_info = before_host.split_once("://").map_or(before_host, |(_, rest)| rest);
            let decoded = |text| percent_decode_str(text).decode_utf8_lossy().into_owned();
            self.pairs.extend(user_info.split_once(':').map(|(user, password)| (decoded(user), decoded(password))));
        }
    }

    /// Takes a password or a user by its name. A `PWD` with a path is the working directory. Root's password is tried first.
    fn add_named(&mut self, name: &str, value: &str) {
        let name = name.to_ascii_lowercase();
        if name.contains("pass") || (name.ends_with("pwd") && !value.starts_with('/')) {
            let index = if name.contains("root") { 0 } else { self.passwords.len() };
            self.passwords.insert(index, value.to_owned());
        } else if name.contains("user") {
            self.users.push(value.to_owned());
        }
    }
}

/// The credentials that may work for a server: from its own settings, and from those of other services.
#[derive(Debug, Default)]
pub(crate) struct Accounts {
    pub(crate) of_server: Credentials,
    pub(crate) of_others: Credentials,
    /// The address of a host that has called the server.
    pub(crate) caller: Option<u32>,
}

impl Accounts {
    /// The logins to try, the likeliest first.
    pub(super) fn logins(&self, administrator: &str) -> Vec<Login> {
        let Self { of_server, of_others, caller } = self;
        let no_password = String::new();
        let own_passwords = of_server.passwords.iter().chain([&no_password]);
        let mut pairs: Vec<(&str, &String)> = own_passwords.clone().map(|it| (administrator, it)).collect();
        pairs.extend(of_server.pairs.iter().chain(&of_others.pairs).map(|(user, password)| (user.as_str(), password)));
        for user in of_server.users.iter().chain(&of_others.users).map(String::as_str).chain([administrator]) {
            pairs.extend(own_passwords.clone().chain(&of_others.passwords).map(|password| (user, password)));
        }
        let mut logins = Vec::new();
        for (user, password) in pairs {
            for from in [Ipv4Addr::LOCALHOST.to_bits()].into_iter().chain(*caller) {
                let login = Login { user: user.to_owned(), password: password.clone(), from };
                if logins.len() < LOGINS_MAX && !logins.contains(&login) {
                    logins.push(login);
                }
            }
        }
        logins
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_administrator_comes_first_and_each_usual_setting_gives_its_login() {
        for settings in [
            &[("DATABASE_URL", "mysql+pymysql://shop:p%40ss@db:3306/shop")][..],
            &[("DSN", "shop:p@ss@tcp(db)/shop")],
            &[("", "host=db user=shop password='p@ss'")],
            &[("URL", "jdbc:mysql://db/shop?user=shop&password=p@ss")],
            &[("DB_PASSWORD", "p@ss"), ("DB_USERNAME", "shop")],
        ] {
            let mut accounts = Accounts::default();
            accounts.of_server.add("MYSQL_PASSWORD", "other");
            accounts.of_server.add("MYSQL_ROOT_PASSWORD", "top");
            for (name, value) in settings {
                accounts.of_others.add(name, value);
            }
            let all: Vec<_> = accounts.logins("root").into_iter().map(|it| it.user + " " + &it.password).collect();
            assert!(all[0] == "root top" && all.contains(&"shop p@ss".to_owned()), "{all:?}");
        }
    }

    #[test]
    fn logins_are_limited() {
        let mut accounts = Accounts::default();
        (0..100).for_each(|n| accounts.of_others.add("PASSWORD", &n.to_string()));
        assert_eq!(accounts.logins("root").len(), LOGINS_MAX);
    }
}
