//! Generates `src/generated` of `peer-proto` and `weir-proto`, and the reference in docs/reference/grpc-reference.md, from
//! `proto/` and without protoc.
//!
//! It writes the messages and services of every package, and the descriptors of the public package
//! for gRPC reflection. The generated files are committed, so that a build of Weir does not need
//! the thirty crates of the generator.

use std::error::Error;
use std::fs;
use std::path::{Path, PathBuf};

use prost_types::FileDescriptorProto;
use protox::prost::Message;

use crate::page;

pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../proto");

/// The page with the reference of the public API.
pub(crate) const PAGE: &str =
    concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/grpc-reference.md");

/// The line of the page below which the reference is written.
pub(crate) const MARK: &str =
    "<!-- scripts/fix writes everything below this line from proto/ -->\n";

/// The generated files, each with the crate that it belongs to.
pub(crate) const FILES: [(&str, &str); 3] = [
    ("weir.v1.rs", "weir-proto"),
    ("weir.v1.descriptors", "weir-proto"),
    ("weir.peer.v1.rs", "cluster/peer-proto"),
];

/// Returns the path of a generated file in the crate whose folder below `crates` is `owner`.
pub(crate) fn committed(name: &str, owner: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("../..").join(owner).join("src/generated").join(name)
}

/// Compiles the public protos below `root`, in the order `types`, `streams`, `reads`, `groups`, `cluster`, `calls`.
pub(crate) fn public_files(root: &Path) -> Result<Vec<FileDescriptorProto>, Box<dyn Error>> {
    let mut files = Vec::new();
    collect(&root.join("weir/v1"), &mut files)?;
    let mut files = protox::compile(&files, [root])?.file;
    files.sort_by(|one, other| other.name().cmp(one.name()));
    Ok(files)
}

/// Returns the reference of the public API.
pub(crate) fn reference() -> Result<String, Box<dyn Error>> {
    Ok(page::of(&public_files(Path::new(ROOT))?))
}

/// Writes the generated files into an existing folder.
pub(crate) fn write(folder: &Path) -> Result<(), Box<dyn Error>> {
    let root = PathBuf::from(ROOT);
    let mut files = Vec::new();
    collect(&root, &mut files)?;
    files.sort();
    let all = protox::compile(&files, [&root])?;
    tonic_prost_build::configure().bytes(".").out_dir(folder).compile_fds(all)?;

    let public = files.iter().filter(|file| file.starts_with(root.join("weir/v1")));
    let mut compiler = protox::Compiler::new([&root])?;
    compiler.include_imports(true).include_source_info(false).open_files(public)?;
    let descriptors = compiler.file_descriptor_set().encode_to_vec();
    fs::write(folder.join("weir.v1.descriptors"), descriptors)?;
    Ok(())
}

/// Collects the `.proto` files below a folder.
fn collect(folder: &Path, files: &mut Vec<PathBuf>) -> Result<(), Box<dyn Error>> {
    for entry in fs::read_dir(folder)? {
        let path = entry?.path();
        if path.is_dir() {
            collect(&path, files)?;
        } else if path.extension().is_some_and(|extension| extension == "proto") {
            files.push(path);
        }
    }
    Ok(())
}
