//! The record that a cluster has formed, outside all data directories. It is the cluster's id as a
//! line of text, in a file or under a key of a ConfigMap. No node ever changes or deletes it.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};

use base::ClusterId;
use node_config::{ByName, RecordPlace};

use super::kubernetes::{Api, ApiError};

const KEY: &str = "cluster-id";

/// Why the record that the cluster has formed cannot be read or written.
#[derive(Debug, thiserror::Error)]
pub(super) enum RecordError {
    #[error(transparent)]
    File(#[from] io::Error),
    #[error(transparent)]
    Api(#[from] ApiError),
    #[error("it has the cluster {recorded}, but this node belongs to {own}")]
    OtherCluster { recorded: String, own: ClusterId },
}

/// Where the id of the formed cluster is recorded: in a file or in a Kubernetes ConfigMap.
#[derive(Clone, Debug)]
pub(super) enum Record {
    /// `writer` names this node's temporary file, since nodes may share the directory.
    File {
        path: PathBuf,
        writer: String,
    },
    ConfigMap {
        api: Api,
        name: String,
    },
}

impl Record {
    pub(super) fn new(place: &RecordPlace, node: &ByName) -> Self {
        match place {
            RecordPlace::File(path) => Self::File { path: path.clone(), writer: node.name.clone() },
            RecordPlace::ConfigMap(name) => {
                let api = node.kubernetes.clone().expect("a ConfigMap is refused without the API");
                Self::ConfigMap { api: Api(api), name: name.clone() }
            }
        }
    }

    /// Names the file or ConfigMap that holds the record, for messages.
    pub(super) fn place(&self) -> String {
        match self {
            Self::File { path, .. } => path.display().to_string(),
            Self::ConfigMap { name, .. } => format!("the ConfigMap {name}"),
        }
    }

    /// How an operator deletes the record.
    pub(super) fn how_to_delete(&self) -> String {
        match self {
            Self::File { path, .. } => format!("delete {}", path.display()),
            Self::ConfigMap { name, .. } => {
                format!("run `kubectl patch configmap {name} -p '{{\"data\":null}}'`")
            }
        }
    }

    /// What a node needs to use the record.
    pub(super) fn requirement(&self) -> &'static str {
        match self {
            Self::File { .. } => {
                "its directory must exist, and this node must be able to write there"
            }
            Self::ConfigMap { .. } => {
                "it must exist, and the pod must be allowed to get and patch it"
            }
        }
    }

    /// The id of the cluster that has formed. `None` only if the place exists and has no record.
    pub(super) async fn read(&self) -> Result<Option<String>, RecordError> {
        let text = match self.clone() {
            Self::File { path, .. } => blocking(move || read_file(&path)).await?,
            Self::ConfigMap { api, name } => api.value(&name, KEY).await?,
        };
        Ok(text.map(|text| text.trim().to_owned()).filter(|text| !text.is_empty()))
    }

    /// Records this cluster durably, unless that was done before.
    pub(super) async fn ensure(&self, own: ClusterId) -> Result<(), RecordError> {
        let id = own.to_string();
        match self.read().await? {
            Some(recorded) if recorded == id => return Ok(()),
            Some(recorded) => return Err(RecordError::OtherCluster { recorded, own }),
            None => {}
        }
        match self.clone() {
            Self::File { path, writer } => {
                blocking(move || write_file(&path, &writer, &id)).await?
            }
            Self::ConfigMap { api, name } => api.set(&name, KEY, &id).await?,
        }
        tracing::info!(place = self.place(), "recorded that the cluster has formed");
        Ok(())
    }
}

/// Runs file I/O on a blocking thread. The file may be on a network file system, which can hang.
async fn blocking<T: Send + 'static>(
    work: impl FnOnce() -> io::Result<T> + Send + 'static,
) -> io::Result<T> {
    tokio::task::spawn_blocking(work).await?
}

fn directory_of(path: &Path) -> &Path {
    path.parent().filter(|dir| *dir != Path::new("")).unwrap_or(Path::new("."))
}

fn read_file(path: &Path) -> io::Result<Option<String>> {
    match fs::read_to_string(path) {
        Ok(text) => Ok(Some(text)),
        // A missing directory may be a volume that is not mounted.
        Err(error) if error.kind() == io::ErrorKind::NotFound && directory_of(path).is_dir() => {
            Ok(None)
        }
        Err(error) => Err(error),
    }
}

fn write_file(path: &Path, writer: &str, id: &str) -> io::Result<()> {
    let temporary = path.with_added_extension(format!("{writer}.new"));
    let mut file = File::create(&temporary)?;
    writeln!(file, "{id}")?;
    file.sync_all()?;
    fs::rename(&temporary, path)?;
    File::open(directory_of(path))?.sync_all()
}
