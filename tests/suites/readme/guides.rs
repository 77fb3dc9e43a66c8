//! Runs the programs and commands of the guides as they are printed, and compares their output with the printed one.
//! All pages share one node, as they do for a reader who tries one after the other.

use std::path::Path;
use std::process::Command;

use anyhow::Context;
use rustix::process::{Pid, Signal, kill_process};
use tests::client::{Client, http_get};
use tests::cluster::{Cluster, Options, edit};
use tests::conformance::{Kind, Server};
use tests::program::Program;
use tests::shell::clients_dir;
use tests::timeouts::HANG_LIMIT;
use tests::wait;

use crate::commands::{REPLY_MARK, is_as_printed, run_command};
use crate::installed::{self, has_libraries};
use crate::{Printed, assert_success, pages_in, top};

/// The guides whose programs need more than one node with default settings, a Redis, or a test runner. Other tests run them.
const WITH_OWN_TESTS: [&str; 6] =
    ["browsers", "coming-from-redis", "import", "redis-workers", "testing", "workers"];

/// The pages of the reference whose commands show their replies, each with the number of those replies.
const REFERENCE_PAGES: [(&str, usize); 5] = [
    ("docs/reference/appends.md", 4),
    ("docs/reference/groups.md", 3),
    ("docs/reference/jobs.md", 6),
    ("docs/reference/retention.md", 3),
    ("docs/reference/schedules.md", 8),
];

/// The comment in a program that doesn't end by itself.
const ENDLESS_MARK: &str = "until Ctrl-C";

/// Runs a program until it has ended, or has printed all that it should.
fn run_program(page: &Printed, language: &str, program: &str, printed: &str, cluster: &Cluster) {
    let (mut command, file) = match language {
        "python" => (installed::python(), "program.py"),
        "js" => (installed::node(), "program.mjs"),
        _ => panic!("no test runs this block of {language}:\n{program}"),
    };
    command.current_dir(&page.dir).env("WEIR_NODE", cluster.nodes[0].grpc());
    let mut running = page.start(command, file, program);
    if program.contains(ENDLESS_MARK) {
        let is_done = || {
            let has_ended = running.child.try_wait()?.is_some();
            let output = running.output();
            (has_ended || output.lines().count() >= printed.lines().count())
                .then_some(())
                .context(output)
        };
        wait::until(program, HANG_LIMIT, is_done).unwrap();
        assert!(running.child.try_wait().unwrap().is_none(), "{program}\n{}", running.output());
        kill_process(Pid::from_child(&running.child), Signal::INT).unwrap();
    }
    assert_success(&mut running);
    assert!(is_as_printed(&running.output(), printed), "{program}\n{}", running.output());
}

/// Whether a block is a part of a program of `examples/log`, which `libraries::log` runs.
fn is_from_example(block: &str) -> bool {
    let mut examples = std::fs::read_dir(top().join("examples/log")).unwrap();
    examples.any(|file| {
        std::fs::read_to_string(file.unwrap().path()).is_ok_and(|it| it.contains(block))
    })
}

/// Runs the blocks of a page in their order. The output of a program is the next block of text.
fn run_page(page: &Printed, cluster: &Cluster) {
    installed::link_modules(page.dir.path());
    let blocks = page.all_blocks();
    for (at, (language, block)) in blocks.iter().copied().enumerate() {
        match language {
            "text" => {}
            "sh" => block.lines().for_each(|line| run_command(line, cluster)),
            _ if is_from_example(block) => {}
            _ => {
                let output = blocks[at..].iter().find(|(language, _)| *language == "text");
                run_program(page, language, block, output.expect(block).1, cluster);
            }
        }
    }
}

#[test]
#[ignore = "needs client libraries"]
fn the_programs_and_commands_of_the_guides_print_what_their_pages_say() {
    if !has_libraries() {
        return;
    }
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    let has_own_test = |page: &String| {
        WITH_OWN_TESTS.iter().any(|name| Path::new(page).file_stem().unwrap() == *name)
    };
    let mut pages = pages_in("docs/guides");
    pages.retain(|page| !has_own_test(page));
    assert!(!pages.is_empty());
    pages.extend(["clients/python/README.md", "clients/node/README.md"].map(String::from));
    for page in pages {
        run_page(&Printed::unchanged(&page), &cluster);
    }
}

#[test]
#[ignore = "needs redis-cli"]
fn the_commands_of_the_reference_reply_what_their_pages_say() {
    let cluster = Cluster::start(&Options::one_node()).unwrap();
    for (path, replies) in REFERENCE_PAGES {
        let page = Printed::unchanged(path);
        let mut examples = page.blocks("sh");
        examples.retain(|block| block.contains(REPLY_MARK));
        assert_eq!(examples.concat().matches(REPLY_MARK).count(), replies, "{path}");
        examples.into_iter().flat_map(str::lines).for_each(|line| run_command(line, &cluster));
    }
}

#[test]
#[ignore = "needs Redis"]
fn the_command_of_the_guide_to_importing_copies_a_stream() {
    let redis = Server::start(Kind::Redis).unwrap();
    Client::open(&redis.address()).unwrap().text("XADD orders 1-1 item mug");
    let cluster = Cluster::start(&Options::one_node()).unwrap();

    let page = Printed::unchanged("docs/guides/import.md");
    let line = page.blocks("sh")[0].replace("redis.example:6379", &redis.address());
    run_command(&line.replace("weir-1.example:6379", &cluster.nodes[0].resp()), &cluster);
    assert_eq!(cluster.client(0).text("XLEN orders"), ":1");
}

#[test]
#[ignore = "needs client libraries and Chromium"]
fn the_page_of_the_guide_to_browsers_shows_an_entry_that_is_appended_while_it_is_open() {
    if !has_libraries() {
        return;
    }
    let options = Options::one_node().with("\n[web]\nenabled = true\n");
    let mut cluster = Cluster::prepare(&options).unwrap();
    let port = cluster.nodes[0].spare_port();
    let address = format!("127.0.0.1:{port}");
    let origins = format!("[web]\norigins = [\"http://{address}\"]\n");
    edit(&cluster.nodes[0].file, |text| text.replace("[web]\n", &origins)).unwrap();
    cluster.start_all().unwrap();

    let page = Printed::unchanged("docs/guides/browsers.md");
    let program = page.blocks("python")[0].replace("8080", &port.to_string());
    let program = program.replace("127.0.0.1:6383", &cluster.nodes[0].http());
    let server = page.with_library(&cluster, 0, "news.py", &program);
    wait::until("the page", HANG_LIMIT, || http_get(&address, "/").context(server.output()))
        .unwrap();

    let mut browser = Command::new("node");
    browser.arg(top().join("tests/clients/browser/watch.cjs"));
    browser.args([&format!("http://{address}/"), "Hello, browser"]);
    browser.env("NODE_PATH", clients_dir().join("browser/node_modules"));
    let mut browser = Program::start(browser, page.dir.path().join("browser.out"));
    wait::until_true("the open page", HANG_LIMIT, || !browser.output().is_empty()).unwrap();
    let append = page.blocks("sh").into_iter().find(|block| block.starts_with("weir append"));
    run_command(append.unwrap(), &cluster);
    assert_success(&mut browser);
}
