//! A user finds the name of no key that it may neither read nor write, on any port.

use std::collections::BTreeSet;
use std::process::Command;

use tests::client::{Client, texts};
use tests::cluster::Deployment;
use tests::grpc::block_on;
use tests::timeouts::HANG_LIMIT;
use tests::wait;
use weir_proto::v1;

/// It sorts between the user's own keys.
const HIDDEN: &str = "mysecret";

struct Scene {
    deployment: Deployment,
    /// `ann:PASSWORD`.
    login: String,
}

impl Scene {
    fn start() -> Self {
        let deployment = Deployment::start(1, "--replicas 1").unwrap();
        let mut admin = deployment.client(&deployment.nodes[0].resp()).unwrap();
        for key in ["mails", HIDDEN, "orders"] {
            let lines = [
                format!("XADD {key} 1 f v"),
                format!("XSCHEDULE {key} IN 3600000 f v"),
                format!("XGROUP CREATE {key} g 0"),
                format!("XGROUP SETPOLICY {key} g ORDERBY f"),
                // A parked job is a problem of status, and has a metric.
                format!("XREADGROUP GROUP g c STREAMS {key} >"),
                format!("XNACK {key} g FATAL IDS 1 1"),
            ];
            admin.ask_all(lines).unwrap();
        }
        let ann =
            deployment.add_user("ann", "--read orders* --write orders* --read mails").unwrap();
        Self { deployment, login: format!("ann:{}", ann.password.unwrap()) }
    }

    fn curl(&self, options: &[&str], url: &str) -> String {
        let mut curl = Command::new("curl");
        curl.current_dir(self.deployment.path("")).args([
            "--silent",
            "--include",
            "--noproxy",
            "*",
        ]);
        String::from_utf8_lossy(&curl.args(options).arg(url).output().unwrap().stdout).into_owned()
    }

    fn web(&self, options: &[&str], path: &str) -> String {
        self.curl(options, &format!("http://{}{path}", self.deployment.nodes[0].http()))
    }

    fn metrics(&self) -> String {
        let monitor = self.deployment.add_user("monitor", "--monitoring").unwrap();
        let monitor = format!("monitor:{}", monitor.password.unwrap());
        let has_all = || self.web(&["--user", &monitor], "/metrics").contains(HIDDEN);
        wait::until_true("the metrics of all groups", HANG_LIMIT, has_all).unwrap();
        self.web(&["--user", &self.login], "/metrics")
    }

    /// Sends each command with arguments that suit those which list keys, alone and in a transaction.
    fn commands(&self) -> String {
        let log_in = || {
            let mut client = Client::open(&self.deployment.nodes[0].resp()).unwrap();
            client.ask(&format!("AUTH {}", self.login.replace(':', " ")));
            client
        };
        let slot = format!("{} 10", base::slot_of(HIDDEN.as_bytes()).0);
        let mut replies = String::new();
        for name in texts(&log_in().ask("COMMAND LIST")) {
            for arguments in ["", "0", "*", &slot] {
                let line = format!("{} {arguments}", name.replace('|', " "));
                replies += &log_in().text(line.trim_end());
            }
        }
        let mut client = log_in();
        replies + &["MULTI", "SCAN 0", "PING", "EXEC"].map(|line| client.text(line)).concat()
    }

    /// Calls each method that ends by itself with an empty request.
    fn methods(&self) -> String {
        std::fs::write(self.deployment.path("empty"), [0; 5]).unwrap();
        let options = [
            "--http2-prior-knowledge",
            "--user",
            &self.login,
            "--data-binary",
            "@empty",
            "-H",
            "content-type: application/grpc",
        ];
        let mut replies = String::new();
        for file in
            std::fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/../proto/weir/v1")).unwrap()
        {
            let text = std::fs::read_to_string(file.unwrap().path()).unwrap();
            let mut service = "";
            for line in text.lines() {
                match Vec::from_iter(line.trim().split([' ', '(']))[..] {
                    ["service", name, ..] => service = name,
                    ["rpc", name, ..] => {
                        let url = format!(
                            "http://{}/weir.v1.{service}/{name}",
                            self.deployment.nodes[0].grpc()
                        );
                        replies += &self.curl(&options, &url);
                    }
                    _ => {}
                }
            }
        }
        replies
    }

    /// The first page of the list of streams ends before the hidden key.
    fn first_page(&self) -> String {
        use base64::Engine;
        block_on(async {
            let address = format!("http://{}", self.deployment.nodes[0].grpc());
            let mut client = v1::streams_client::StreamsClient::connect(address).await.unwrap();
            let mut request =
                tonic::Request::new(v1::ListStreamsRequest { page_size: 1, ..Default::default() });
            let login = base64::engine::general_purpose::STANDARD.encode(&self.login);
            request
                .metadata_mut()
                .insert("authorization", format!("Basic {login}").parse().unwrap());
            format!("{:?}", client.list_streams(request).await.unwrap().into_inner())
        })
    }

    /// Follows the console's links.
    fn pages(&self) -> String {
        let form = format!("user={}", self.login.replace(':', "&password="));
        let origin = format!("Origin: http://{}", self.deployment.nodes[0].http());
        self.web(&["--cookie-jar", "jar", "--data", &form, "-H", &origin], "/login");
        let mut unvisited = vec!["/".to_owned()];
        let mut known = BTreeSet::new();
        let mut pages = self.web(&["--user", &self.login], "/v1/status");
        while let Some(path) = unvisited.pop() {
            let page = self.web(&["--cookie", "jar", "--location"], &path);
            let links = page.split("href=\"").skip(1).filter_map(|it| it.split(['"', '#']).next());
            let paths = links
                .map(|it| format!("/{}", it.trim_start_matches(['.', '/']).replace("&amp;", "&")));
            unvisited.extend(paths.filter(|it| known.len() < 200 && known.insert(it.clone())));
            pages += &page;
        }
        pages
    }
}

#[test]
#[ignore = "needs curl"]
fn no_command_method_or_page_names_the_key_of_another_user() {
    let scene = Scene::start();
    for (what, said) in [
        ("metrics", scene.metrics()),
        ("commands", scene.commands()),
        ("methods", scene.methods()),
        ("first page", scene.first_page()),
        ("pages", scene.pages()),
    ] {
        let found = said.lines().find(|line| line.contains(HIDDEN));
        assert_eq!(found, None, "{what}");
        assert!(said.contains("orders"), "{what}: {said}");
    }
}
