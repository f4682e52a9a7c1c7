//! Addresses, passwords and TLS.

use std::{fs, os::unix::fs::PermissionsExt as _};

use dacapo_backends::{location, postgres::Address};
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair};

use super::store::{open, refusal};
use crate::support::{Scratch, code, dacapo, postgres::Server, stderr};

#[test]
fn an_address_is_shown_without_its_password() {
    for (text, shown, log) in [
        ("postgres://me:s3cret@a,b:5433,[::1]:6/shop", "postgres://me@a,b:5433,[::1]:6/shop", "main"),
        ("postgresql://me:s3@cr:et@a?log=x-1", "postgresql://me@a?log=x-1", "x-1"),
        ("postgres:///shop?host=/run/postgresql&password=s3cret", "postgres:///shop?host=/run/postgresql", "main"),
        ("host=a password = 's3\\' cret' dbname=shop log=x", "host=a dbname=shop log=x", "x"),
        ("jdbc:postgresql://a/shop?user=me&password=s3cret", "jdbc:postgresql://a/shop?user=me", "main"),
        ("host=/cloudsql/shop:europe:main", "host=/cloudsql/shop:europe:main", "main"),
        ("'postgresql+psycopg://me:s3cret@a/shop'", "postgresql+psycopg://me@a/shop", "main"),
        (
            "postgres://a?gssencmode=disable&client_encoding=utf8",
            "postgres://a?gssencmode=disable&client_encoding=utf8",
            "main",
        ),
    ] {
        let address = Address::parse(text).expect("is one");
        assert_eq!((format!("{address} {address:?}"), address.log()), (format!("{shown} {shown}"), log));
    }
}

#[test]
fn a_wrong_address_is_explained_and_not_quoted() {
    for (text, help) in [
        ("postgres://me:12/s3cret@a/shop", "%2F"),
        ("postgres://me:s3cret/shop", "NAME:PORT"),
        ("postgres://me:s3cret:5432/shop", "NAME:PORT"),
        ("postgres:/me:s3cret@a/shop", "write it as"),
        ("postgres://a,,b/shop", "NAME:PORT"),
        ("postgres://a?password=x&s3cret=1", "is unknown"),
        ("postgres://a?lgo=x", "lgo is unknown"),
        ("Host=a;Username=me;Password=s3cret", ".NET"),
        ("mysql://me:s3cret@a/shop", "no address of PostgreSQL"),
        ("DATABASE_URL=postgres://me:s3cret@a/shop", "stands before"),
        ("host=a password=my s3cret", "write it as"),
        ("postgres://a?gssencmode=require", "gssencmode (or the variable PGGSSENCMODE) demands"),
        ("postgres://a,b,c?port=1,2", "one port for each host"),
        ("postgres://?host=a:1&host=b:2", "host=NAME and port=PORT"),
        ("postgres://?host=%40a", "abstract socket"),
        ("postgres://a?target_session_attrs=standby", "PGTARGETSESSIONATTRS) demands"),
        ("jdbc:postgresql://a/shop?ssl=", "ssl demands"),
        ("postgresql+psycopg://a,b:2/shop", "give each its port"),
        ("postgresql+psycopg:///shop?host=a:1&port=2", "in one place"),
        ("postgresql+psycopg://a?sslmode=require&sslmode=disable", "stands twice"),
        ("postgres://a?log=", "name the log"),
        ("postgres://a?log=x%22;", "name the log"),
        ("postgres://a?sslmode=yes", "verify-full"),
        ("postgres://a?sslmode=require&sslrootcert=system", "use sslmode=verify-full"),
        ("postgres://a?connect_timeout=soon", "connect_timeout"),
    ] {
        let message = format!("{} {}", Address::parse(text).expect_err(text), location::shown(text.as_ref()));
        assert!(message.contains(help) && !message.contains("s3cret"), "{message}");
    }
}

#[test]
fn passwords_and_certificates_are_taken_as_libpq_takes_them() {
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("postgres-login");
    let file = |name: &str, text: &str| {
        let path = scratch.path().join(name);
        fs::write(&path, text).expect("is written");
        fs::set_permissions(&path, fs::Permissions::from_mode(0o600)).expect("is ours");
        path.display().to_string()
    };
    let with = |parameters: &str| format!("{}?{parameters}", server.url());
    assert!(refusal(&with("sslmode=require")).contains("does not support TLS"));

    let ((root, issuer), (other, _)) = (authority(), authority());
    let (root_file, other) = (file("root.pem", &root), file("other.pem", &other));
    let ((certificate, key), client) = (signed("localhost", &issuer), signed("certified", &issuer));
    let rules = "host all reader all scram-sha-256\nhostssl all certified all cert\nhost all dacapo all trust\n";
    for (name, text) in
        [("server.crt", &*certificate), ("server.key", &key), ("root.crt", &root), ("pg_hba.conf", rules)]
    {
        server.put(name, text);
    }
    server.sql(
        "CREATE USER reader PASSWORD 's3:cr@t'; CREATE USER certified; GRANT pg_read_all_data TO reader, certified",
    );
    server.set("ssl_ca_file", "root.crt");
    server.set("ssl", "on");
    let (own, own_key) = (file("own.pem", &client.0), file("own.key", &client.1));
    for parameters in [
        "sslmode=disable".to_owned(),
        "sslmode=require".to_owned(),
        format!("sslmode=prefer&sslrootcert={other}"),
        format!("sslmode=verify-ca&sslrootcert={root_file}"),
        format!("sslmode=verify-full&sslrootcert={root_file}&host=localhost"),
        format!("user=certified&sslcert={own}&sslkey={own_key}"),
        "user=reader&password=s3:cr%40t&channel_binding=require".to_owned(),
    ] {
        open(&with(&parameters)).expect(&parameters);
    }
    for (parameters, why) in [
        (format!("sslmode=verify-full&sslrootcert={root_file}"), "not valid for name"),
        (format!("sslmode=verify-ca&sslrootcert={other}"), "invalid peer certificate"),
        (format!("sslmode=require&sslrootcert={other}"), "invalid peer certificate"),
        (format!("sslmode=require&sslrootcert={other}.gone"), "other.pem.gone"),
        ("user=certified".to_owned(), "client certificate"),
    ] {
        let text = refusal(&with(&parameters));
        assert!(text.contains(why), "{parameters}: {text}");
    }

    let read = |variable: &str, value: &str| {
        let mut command = dacapo(scratch.path());
        command.env_clear().env("HOME", scratch.path()).env(variable, value);
        let output = command.args(["verify", "--store", &with("user=reader")]).output().expect("starts");
        (code(&output), stderr(&output))
    };
    let passfile = format!("# two\n*:1:*:reader:other\n127.0.0.1:{}:postgres:*:s3\\:cr@t\n", server.port());
    for (variable, value) in [
        ("PGPASSWORD", "s3:cr@t".to_owned()),
        ("DACAPO_STORE_PASSWORD_FILE", file("secret", "\u{FEFF}s3:cr@t\r\n")),
        ("PGPASSFILE", file("passfile", &passfile)),
    ] {
        assert_eq!(read(variable, &value), (0, String::new()), "{variable}");
    }
    for password in ["", "s3:wrong"] {
        let (code, text) = read("PGPASSWORD", password);
        assert!(code == 2 && text.contains("PGPASSWORD") && !text.contains("s3:"), "{text}");
    }
    file(".pgpass", &passfile);
    assert_eq!(read("PGPASSWORD", "").0, 0);
}

#[test]
fn what_is_weaker_than_it_looks_is_reported_or_refused() {
    let Some(server) = Server::start() else { return };
    let scratch = Scratch::new("postgres-weaker");
    open(&server.url()).expect("makes the log");
    let read = |store: &str, variables: &[(&str, &str)]| {
        let output = dacapo(scratch.path()).envs(variables.iter().copied()).args(["verify", "--store", store]).output();
        output.map(|output| (code(&output), stderr(&output))).expect("starts")
    };
    let listed = format!("host=127.0.0.1 port={} user=dacapo dbname=postgres", server.port());
    assert_eq!((read(&listed, &[]).0, fs::read_dir(scratch.path()).expect("is there").count()), (0, 0));
    for (variable, named) in [("PGCHANNELBINDING", "channel"), ("PGGSSENCMODE", "gssencmode"), ("PGSSLMODE", "TLS")] {
        let (code, text) = read(&listed, &[(variable, "require")]);
        assert!(code == 2 && text.contains(named), "{variable}: {text}");
    }

    // Signed without extensions, a certificate has version 1. rustls knows no keys on the curve P-521.
    let openssl = |line: &str| {
        let output = std::process::Command::new("openssl").args(line.split(' ')).current_dir(scratch.path()).output();
        assert!(output.as_ref().is_ok_and(|output| output.status.success()), "{output:?}");
    };
    for (curve, is_usable) in [("P-256", true), ("P-521", false)] {
        openssl(&format!(
            "req -new -newkey ec -pkeyopt ec_paramgen_curve:{curve} -nodes -subj /CN=db -keyout key -out csr"
        ));
        openssl("x509 -req -in csr -signkey key -out crt");
        for ending in ["key", "crt"] {
            server.put(&format!("{curve}.{ending}"), &fs::read_to_string(scratch.join(ending)).expect("is made"));
        }
        server.set("ssl_key_file", &format!("{curve}.key"));
        server.set("ssl_cert_file", &format!("{curve}.crt"));
        server.set("ssl", "on");
        let (code, text) = read(&listed, &[]);
        assert_eq!((code, text.contains("in plain text")), (0, !is_usable), "{curve}: {text}");
        for newest in ["TLSv1.2", "TLSv1.3"] {
            let (code, text) = read(&format!("{listed} sslmode=require ssl_max_protocol_version={newest}"), &[]);
            assert_eq!(code == 0, is_usable, "{curve}, {newest}: {text}");
        }
    }
}

#[test]
fn a_line_of_settings_that_cannot_be_read_is_not_quoted() {
    let scratch = Scratch::new("postgres-toml");
    fs::write(scratch.join("dacapo.toml"), "\ndb = \"host=a password='my s3cret'\n").expect("is written");
    let text = stderr(&dacapo(scratch.path()).args(["serve", "--config", "dacapo.toml"]).output().expect("starts"));
    assert!(text.contains("line 2") && !text.contains("s3cret"), "{text}");
}

fn authority() -> (String, Issuer<'static, KeyPair>) {
    let (mut parameters, key) = (CertificateParams::default(), KeyPair::generate().expect("draws"));
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    (parameters.self_signed(&key).expect("signs").pem(), Issuer::new(parameters, key))
}

/// A certificate and its key.
fn signed(name: &str, issuer: &Issuer<'_, KeyPair>) -> (String, String) {
    let mut parameters = CertificateParams::new([name.to_owned()]).expect("is a name");
    parameters.distinguished_name.push(DnType::CommonName, name);
    let key = KeyPair::generate().expect("draws");
    (parameters.signed_by(&key, issuer).expect("signs").pem(), key.serialize_pem())
}
