//! The viewer as a team deploys it: on PostgreSQL, with tokens, behind nginx with TLS, below a path.

use std::{
    fs,
    net::TcpStream,
    path::Path,
    process::{Child, Command},
};

use serde_json::json;

use super::buses::Bus;
use crate::support::{
    Running, Scratch,
    browser::Browser,
    code, free_port,
    postgres::{Server, until},
    run, skip, stdout,
};

const NGINX: &str = "/usr/sbin/nginx";

/// A proxy that ends with its test.
struct Nginx {
    process: Child,
    url: String,
}

impl Nginx {
    fn start(directory: &Path, viewer: &str) -> Self {
        let certificate = "req -x509 -newkey rsa:2048 -nodes -subj /CN=localhost -keyout key.pem -out cert.pem";
        let made = Command::new("openssl").args(certificate.split(' ')).current_dir(directory).output();
        assert!(made.expect("openssl starts").status.success());
        let port = free_port();
        let temporary = ["client_body", "proxy", "fastcgi", "uwsgi", "scgi"].map(|kind| format!("{kind}_temp_path .;"));
        let configuration = format!(
            "daemon off; master_process off; pid nginx.pid; events {{}}
             http {{ access_log off; {} server {{
               listen 127.0.0.1:{port} ssl; ssl_certificate cert.pem; ssl_certificate_key key.pem;
               location /dacapo/ {{ proxy_pass {viewer}; proxy_set_header X-Forwarded-Proto $scheme; }}
             }} }}",
            temporary.concat()
        );
        fs::write(directory.join("nginx.conf"), configuration).expect("is written");
        let process = Command::new(NGINX).args(["-e", "stderr", "-c", "nginx.conf", "-p"]).arg(directory).spawn();
        let nginx = Self { process: process.expect("nginx starts"), url: format!("https://127.0.0.1:{port}/dacapo") };
        until("nginx listens", || TcpStream::connect(("127.0.0.1", port)).is_ok());
        nginx
    }
}

impl Drop for Nginx {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

async fn sign_in(browser: &mut Browser, token: &str) {
    browser.fill("#token", token).await;
    browser.press("Enter").await;
    browser.loaded().await;
}

#[tokio::test]
async fn a_page_behind_nginx_follows_the_log_until_its_reader_signs_out_or_is_revoked() {
    if !Path::new(NGINX).exists() {
        return skip("nginx is not installed");
    }
    let here = Scratch::new("viewer-nginx");
    let Some((server, mut browser)) = Server::start().zip(Browser::start(&here.join("profile")).await) else { return };
    let bus = Bus::start(&server.url(), &[]);
    until("it leads", || bus.leads());
    let administer = |words: &str| {
        let url = bus.url();
        let output = run(&here, &words.split(' ').chain(["--bus", &url]).collect::<Vec<_>>());
        assert_eq!(code(&output), 0, "{output:?}");
        stdout(&output).trim().to_owned()
    };
    let publish = |id: &str, key: &str| {
        let event = json!({"id": id, "type": "Joined", "key": key, "source": "test", "data": {"email": format!("{id}@example.org")}});
        assert_eq!(bus.ask("POST /v1/events", &["content-type: application/json"], &event.to_string()).status, 200);
    };
    let token = administer("token new reader --read");
    administer("personal Joined email");
    publish("ann", "user-1");
    let mut viewer = Running::start(&here, &["view", &server.url(), "--auth", "--listen", "127.0.0.1:0"]);
    let nginx = Nginx::start(&here, viewer.line()["viewer"].as_str().expect("an address"));
    browser.call("Security.setIgnoreCertificateErrors", json!({"ignore": true})).await;

    browser.go(&format!("{}/events?q=type:Joined", nginx.url)).await;
    sign_in(&mut browser, &token).await;
    browser.shows("#rows", "ann@example.org").await;
    let cookie = &browser.call("Network.getCookies", json!({})).await["cookies"][0];
    assert_eq!((&cookie["secure"], &cookie["path"]), (&json!(true), &json!("/dacapo")));
    publish("ben", "team/../user-2");
    browser.shows("#searched", "2 events on this page").await;
    administer("forget user-1");
    browser.until("!document.body.textContent.includes('ann@example.org')").await;
    browser.click("#rows a[href*='/key/']").await;
    browser.loaded().await;
    browser.shows("h1", "team/../user-2").await;

    browser.click("#sign-out button").await;
    browser.loaded().await;
    browser.shows("h1", "Sign in").await;
    sign_in(&mut browser, &token).await;
    browser.shows("#rows", "ben@example.org").await;
    administer("token revoke reader");
    browser.loaded().await;
    browser.shows(".alert", "revoked").await;
    browser.until("!document.body.textContent.includes('ben@example.org')").await;
}
