//! Workers, followers and a page behind the proxies of the manual.

mod long {
    use std::fs;
    use std::process::Command;
    use std::time::Duration;

    use tests::cluster::{Cluster, Environment, Options, Ports};
    use tests::program::Program;
    use tests::proxies::{Kind, ManualProxy, blocks_of_manual};
    use tests::shell::clients_dir;
    use tests::timeouts::{HANG_LIMIT, bound};
    use tests::wait;

    use super::super::{Scene, said};
    use crate::top;

    /// Within this time, each client goes on at another node.
    const PROMISED: Duration = Duration::from_secs(15);

    /// A job that has gone to the lost node comes again after this time.
    const ACK_WAIT_MS: u64 = 3000;

    struct Proxied {
        page: Program,
        proxy: ManualProxy,
        scene: Scene,
        _ports: Ports,
    }

    impl Proxied {
        fn start(kind: Kind) -> Self {
            let ports = Ports::take(1).unwrap();
            let origin = format!("http://other.test:{}", ports.first_of(1));
            let web = format!("\n[web]\nenabled = true\norigins = [{origin:?}]\n");
            let at_own_host = |index: usize, _| {
                Ok(Environment { host: format!("127.0.0.{}", index + 1), ..Environment::default() })
            };
            let mut cluster =
                Cluster::prepare_with(&Options::one_shard().with(web), at_own_host).unwrap();
            cluster.start_all().unwrap();
            let proxy = ManualProxy::start(kind, &cluster).unwrap();
            let dir = tempfile::tempdir().unwrap();
            let mut scene = Scene { workers: Vec::new(), cluster, leader: 0, jobs_count: 0, dir };
            scene.create_groups("jobs", &format!("ACKWAIT {ACK_WAIT_MS}"));
            scene.open_gate();
            // Traefik has its routes a moment after its ports.
            let mut curl = Command::new("curl");
            curl.args(["--silent", "--fail", "--noproxy", "*", &format!("{}/healthz", proxy.http)]);
            let has_routes = || curl.output().unwrap().status.success();
            wait::until_true("the routes", HANG_LIMIT, has_routes).unwrap();
            scene.start_workers(&[("WEIR_NODE", &proxy.grpc)]);

            let mut browser = Command::new("node");
            browser
                .arg(top().join("tests/clients/browser/proxied.cjs"))
                .args([&origin, &proxy.http]);
            // The other proxies need no more than a plain `EventSource`.
            browser.args(blocks_of_manual("js").unwrap().iter().filter(|_| kind == Kind::Traefik));
            browser.env("NODE_PATH", clients_dir().join("browser/node_modules"));
            let page = Program::start(browser, scene.dir.path().join("page"));
            let mut proxied = Self { page, proxy, scene, _ports: ports };
            proxied.assert_go_on("the start", HANG_LIMIT);
            proxied
        }

        /// Every worker begins a new job within `limit`, and every follower sees it.
        #[expect(clippy::print_stderr, reason = "the times are results")]
        fn assert_go_on(&mut self, after: &str, limit: Duration) {
            let began = wait::now();
            let job = self.scene.jobs_count;
            self.scene.add_jobs(1, 0);
            let has = |program: &Program, word| said(program, word).contains(&job);
            let page = [("the page", &self.page, "saw")];
            let workers = self.scene.workers.iter();
            let libraries =
                workers.flat_map(|(group, it)| ["began", "saw"].map(|word| (*group, it, word)));
            for (name, program, word) in libraries.chain(page) {
                let left = limit.saturating_sub(wait::now() - began);
                wait::until_true(word, left, || has(program, word)).unwrap_or_else(|error| {
                    panic!("{name} after {after}: {error}\n{}", program.output())
                });
            }
            eprintln!("all went on {:.1?} after {after}", wait::now() - began);
        }

        /// Waits until all are idle at nodes that serve.
        fn recover(&mut self) {
            self.scene.cluster.wait_ready(HANG_LIMIT).unwrap();
            self.scene.finish();
            // A node sends two heartbeats meanwhile, and the proxy checks its health.
            wait::pause(Duration::from_secs(9));
        }
    }

    fn assert_clients_go_on_behind(kind: Kind) {
        let mut it = Proxied::start(kind);
        for index in 0..3 {
            // The test's own client uses the next node.
            it.scene.leader = index;
            it.recover();
            it.scene.cluster.nodes[index].freeze();
            it.assert_go_on("a freeze", bound(PROMISED));
            it.scene.cluster.nodes[index].thaw();
            it.recover();
            it.scene.cluster.nodes[index].kill();
            it.assert_go_on("a kill", bound(PROMISED));
            it.scene.cluster.nodes[index].start().unwrap();
        }
        it.recover();
        // Without its routes, Traefik answers 404.
        let routes = it.scene.cluster.dir().join("weir.yml");
        let text = fs::read(&routes).ok();
        text.iter().for_each(|_| fs::write(&routes, "").unwrap());
        it.proxy.restart().unwrap();
        wait::pause(Duration::from_secs(3));
        text.iter().for_each(|text| fs::write(&routes, text).unwrap());
        it.assert_go_on("a restart of the proxy", bound(PROMISED));
        it.scene.finish();
        assert!(
            said(&it.page, "saw").into_iter().eq(0..it.scene.jobs_count),
            "{}",
            it.page.output()
        );
    }

    #[test]
    #[ignore = "takes minutes"]
    fn clients_leave_a_lost_node_behind_nginx() {
        assert_clients_go_on_behind(Kind::Nginx);
    }

    #[test]
    #[ignore = "takes minutes"]
    fn clients_leave_a_lost_node_behind_haproxy() {
        assert_clients_go_on_behind(Kind::HaProxy);
    }

    #[test]
    #[ignore = "takes minutes"]
    fn clients_leave_a_lost_node_behind_traefik() {
        assert_clients_go_on_behind(Kind::Traefik);
    }
}
