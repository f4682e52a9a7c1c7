//! What a person hands to the command line: files as editors save them, certificates as tools make them, addresses as
//! people copy them.

use std::{fs, path::Path};

use crate::support::{Running, Scratch, code, prints, run, stderr, stdout};

/// A text as Windows' editors, spreadsheets and shells save it.
fn variants(text: &str) -> Vec<(&'static str, Vec<u8>)> {
    let windows = text.replace('\n', "\r\n");
    let utf16 = |text: &str| format!("\u{feff}{text}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    vec![
        ("plain", text.into()),
        ("with a byte-order mark", format!("\u{feff}{text}").into()),
        ("with lines of Windows", windows.clone().into()),
        ("with both", format!("\u{feff}{windows}").into()),
        ("as UTF-16", utf16(&windows)),
        ("with blanks behind it", format!("{text}  \n\n").into()),
    ]
}

/// A bus that runs, with tokens and TLS where they are asked for; its address.
fn bus(directory: &Path, arguments: &[&str]) -> (Running, String) {
    let own = ["serve", "--db", "bus.db", "--listen", "127.0.0.1:0"];
    let mut running = Running::start(directory, &[&own, arguments].concat());
    let url = running.line()["bus"].as_str().expect("says where").to_owned();
    (running, url)
}

#[test]
fn a_token_is_read_however_its_file_was_saved() {
    let scratch = Scratch::new("saved-token");
    let here = scratch.path();
    prints(0, here, "token new ops --administer --db bus.db --output ops");
    let token = fs::read_to_string(here.join("ops")).expect("was written");
    let (_bus, url) = bus(here, &["--auth"]);
    for (how, bytes) in variants(&token) {
        fs::write(here.join("saved"), bytes).expect("writes");
        let listed = run(here, &["token", "list", "--bus", &url, "--token-file", "saved"]);
        assert!(code(&listed) == 0 && stdout(&listed).contains("ops"), "{how}: {listed:?}");
    }
    fs::write(here.join("saved"), b"dacapo_\xE9").expect("writes");
    let refused = run(here, &["token", "list", "--bus", &url, "--token-file", "saved"]);
    assert!(code(&refused) == 2 && stderr(&refused).contains("save the file as UTF-8"), "{refused:?}");
}

#[test]
fn what_payloads_mean_is_read_however_its_file_was_saved() {
    let scratch = Scratch::new("saved-money");
    let here = scratch.path();
    assert_eq!(code(&run(here, &["token", "new", "x", "--read", "--db", "bus.db"])), 0);
    for (how, bytes) in variants("{\n  \"unit\": \"pence\",\n  \"account_key\": \"acc-\"\n}\n") {
        fs::write(here.join("money.json"), bytes).expect("writes");
        let exported = run(here, &["export", "bus.db", "--money", "money.json", "-o", "log.jsonl"]);
        assert_eq!(code(&exported), 0, "{how}: {exported:?}");
        fs::remove_file(here.join("log.jsonl")).expect("was written");
    }
}

#[test]
fn scripts_and_their_modules_do_the_same_however_they_were_saved() {
    let scratch = Scratch::new("saved-scripts");
    let here = scratch.path();
    assert_eq!(code(&run(here, &["new", "service", "shop"])), 0);
    let here = here.join("shop");
    let script = fs::read_to_string(here.join("services/shop.lua")).expect("was written");
    let workload = fs::read_to_string(here.join("workload.lua")).expect("was written");
    fs::create_dir_all(here.join("services/lib")).expect("can be made");
    let script = format!("local names = require(\"lib.names\")\nassert(names.one == \"Zoë\\n\")\n{script}");
    let simulate = || {
        let seed = ["sim", "--services", "services", "--workload", "workload.lua", "--seeds", "1", "--json"];
        let simulated = run(&here, &seed);
        let lines = stdout(&simulated);
        let fingerprint = lines.split("\"fingerprint\":").nth(1).map(|rest| rest.chars().take(40).collect::<String>());
        assert!(matches!(code(&simulated), 0 | 3), "{simulated:?}");
        fingerprint
    };
    let mut first = None;
    for (((how, script), (_, workload)), (_, module)) in
        variants(&script).into_iter().zip(variants(&workload)).zip(variants("return { one = [[Zoë\n]] }\n"))
    {
        fs::write(here.join("services/shop.lua"), script).expect("writes");
        fs::write(here.join("workload.lua"), workload).expect("writes");
        fs::write(here.join("services/lib/names.lua"), module).expect("writes");
        let fingerprint = simulate();
        // Blanks are a part of a script: it does the same, as another version of its code, which a run's records name.
        if how != "with blanks behind it" {
            assert_eq!(*first.get_or_insert(fingerprint.clone()), fingerprint, "{how}");
        }
    }
}

/// As `openssl req -x509 -subj /CN=NAME` makes it: an authority that signed itself, without a list of names.
fn self_signed(directory: &Path, file: &str, name: &str, names: &[&str]) {
    use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, KeyPair};
    let names = names.iter().map(|name| (*name).to_owned()).collect::<Vec<_>>();
    let mut parameters = CertificateParams::new(names).expect("are names");
    parameters.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    parameters.distinguished_name = rcgen::DistinguishedName::new();
    parameters.distinguished_name.push(DnType::CommonName, name);
    let key = KeyPair::generate().expect("draws");
    fs::write(directory.join(format!("{file}.pem")), parameters.self_signed(&key).expect("signs").pem())
        .expect("writes");
    fs::write(directory.join(format!("{file}.key")), key.serialize_pem()).expect("writes");
}

#[test]
fn a_certificate_that_signed_itself_is_trusted_once_it_is_named_and_for_its_own_name_alone() {
    let scratch = Scratch::new("self-signed");
    let here = scratch.path();
    self_signed(here, "own", "localhost", &[]);
    self_signed(here, "listed", "anything", &["localhost"]);
    self_signed(here, "other", "localhost", &[]);
    for own in ["own", "listed"] {
        let (certificate, key) = (format!("{own}.pem"), format!("{own}.key"));
        let (_bus, url) = bus(here, &["--tls-cert", &certificate, "--tls-key", &key]);
        let named = url.replace("127.0.0.1", "localhost");
        let ask = |url: &str, trusted: &str| run(here, &["events", "--bus", url, "--tls-ca", trusted]);
        let pem = fs::read_to_string(here.join(&certificate)).expect("was written");
        for (how, bytes) in variants(&pem) {
            fs::write(here.join("saved.pem"), bytes).expect("writes");
            let asked = ask(&named, "saved.pem");
            assert_eq!(code(&asked), 0, "{own}, {how}: {asked:?}");
        }
        // Publishers and instances, by the driver of the services.
        let load = ["bench", "--bus", &named, "--tls-ca", &certificate, "--publishers", "1", "--time", "200ms"];
        let loaded = run(here, &[&load[..], &["--warm-up", "100ms"]].concat());
        assert_eq!(code(&loaded), 0, "{loaded:?}");
        let by_number = ask(&url, &certificate);
        assert!(code(&by_number) != 0 && stderr(&by_number).contains("localhost"), "{by_number:?}");
        let unnamed = ask(&named, "other.pem");
        assert!(code(&unnamed) != 0 && stderr(&unnamed).contains("--tls-ca FILE"), "{unnamed:?}");
    }
}

#[test]
fn an_address_may_be_copied_with_a_page_behind_it_and_what_is_none_is_refused_with_a_reason() {
    let scratch = Scratch::new("addresses");
    let here = scratch.path();
    let (_bus, url) = bus(here, &[]);
    for url in [format!("{url}/v1/services"), url.to_uppercase(), url.replace("http", "ws"), format!(" {url}/ ")] {
        let asked = run(here, &["events", "--bus", &url]);
        assert_eq!(code(&asked), 0, "{url}: {asked:?}");
    }
    for (url, why) in [("localhost", "it names no port"), ("https://x/console", "a bus has no such path")] {
        let refused = run(here, &["events", "--bus", url]);
        assert!(code(&refused) == 2 && stderr(&refused).contains(why), "{refused:?}");
    }
}
