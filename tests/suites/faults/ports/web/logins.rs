//! The console's login behind a proxy that ends TLS, and the ways in which a session ends.

use std::fs;
use std::net::TcpStream;
use std::process::Command;

use tests::cluster::{Deployment, Ports};
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use super::{Running, curl};

/// `PORT` and `NODE` are replaced. Without a master, there is one process to kill.
const NGINX: &str = "daemon off; master_process off; pid nginx.pid; events {}
http {
    access_log off; client_body_temp_path .; proxy_temp_path .; fastcgi_temp_path .; uwsgi_temp_path .; scgi_temp_path .;
    server {
        listen 127.0.0.1:PORT ssl;
        ssl_certificate certs/node-1/server.pem;
        ssl_certificate_key certs/node-1/server.key;
        location /weir/ { proxy_pass http://NODE/; proxy_http_version 1.1; proxy_set_header Host $http_host; }
    }
}";

#[test]
#[ignore = "needs nginx and curl"]
fn a_session_works_through_tls_and_ends_with_a_logout_its_password_its_user_or_its_node() {
    let mut deployment = Deployment::start(1, "").unwrap();
    deployment.run("certs create --hosts 127.0.0.1 --dir certs").unwrap();
    let ports = Ports::take(1).unwrap();
    let port = ports.first_of(1);
    let node = &deployment.nodes[0];
    fs::write(
        deployment.path("nginx.conf"),
        NGINX.replace("PORT", &port.to_string()).replace("NODE", &node.http()),
    )
    .unwrap();
    let _nginx = Running::start(
        Command::new("/usr/sbin/nginx")
            .args(["-p", ".", "-c", "nginx.conf", "-e", "stderr"])
            .current_dir(deployment.path("")),
    );
    wait::until_true("nginx", HANG_LIMIT, || TcpStream::connect(("127.0.0.1", port)).is_ok())
        .unwrap();

    let origin = format!("https://127.0.0.1:{port}");
    let authority = deployment.path("certs/ca.pem").display().to_string();
    let send = |path: &str, args: &[&str]| {
        let common = [
            "--include",
            "--cacert",
            &authority,
            "-H",
            &format!("Origin: {origin}"),
            &format!("{origin}/weir/{path}"),
        ];
        curl(&[&common, args].concat())
    };
    let mut client = deployment.client(&node.resp()).unwrap();
    client.ask("XADD s 1 n 1");
    let resp = node.resp();
    for end in [
        "logout",
        "ACL SETUSER ann resetpass >other",
        "ACL SETUSER ann off",
        "ACL DELUSER ann",
        "restart",
    ] {
        deployment.client(&resp).unwrap().ask("ACL SETUSER ann reset on >secret ~* +@all");
        let (code, head) = send("login?page=streams", &["--data", "user=ann&password=secret"]);
        assert!(code == 303 && head.contains("; Secure") && head.contains(": ./streams"), "{head}");
        let cookie = head.split("ookie: ").nth(1).unwrap().split(';').next().unwrap();
        assert_eq!(send("streams", &["--cookie", cookie]).0, 200);
        assert_eq!(send("change", &["--cookie", cookie, "--data", "action=delete&key=s"]).0, 202);
        match end {
            "logout" => assert_eq!(send("logout", &["--cookie", cookie, "--data", ""]).0, 303),
            "restart" => deployment.restart_with(0, "").unwrap(),
            command => drop(client.ask(command)),
        }
        assert_eq!(send("streams", &["--cookie", cookie]).0, 401, "{end}");
        let (code, page) =
            send("change", &["--cookie", cookie, "--data", "action=delete&key=s&confirmed=1"]);
        assert!(code == 401 && page.contains("nothing was changed"), "{end}: {page}");
    }
    assert_eq!(deployment.client(&resp).unwrap().text("XLEN s"), ":1");
}
