//! Runs programs with Weir's libraries as users have them: installed from the wheel and the tarball.

use std::path::Path;
use std::process::Command;

use tests::shell::clients_dir;
use tests::skips;

/// Whether the libraries are installed. If not, it reports a skipped test.
pub(crate) fn has_libraries() -> bool {
    let has = clients_dir().join("grpc-node/node_modules/weir-client").exists();
    if !has {
        skips::skip("Weir's libraries: run tests/clients/grpc/install");
    }
    has
}

pub(crate) fn python() -> Command {
    let mut python = Command::new(clients_dir().join("grpc-python/bin/python"));
    python.env("PYTHONDONTWRITEBYTECODE", "1").env("PYTHONUNBUFFERED", "1");
    python
}

pub(crate) fn node() -> Command {
    let mut node = Command::new("node");
    node.env("NODE_PATH", clients_dir().join("grpc-node/node_modules"));
    node
}

/// For a program in `dir` that uses `import`, which ignores `NODE_PATH`.
pub(crate) fn link_modules(dir: &Path) {
    let modules = clients_dir().join("grpc-node/node_modules");
    std::os::unix::fs::symlink(modules, dir.join("node_modules")).unwrap();
}
