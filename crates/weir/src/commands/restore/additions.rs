//! Compares the users, settings and defaults of a backup with those of a cluster. Pure. None that the
//! cluster has is ever replaced.

use backup_format::Manifest;
use bytes::Bytes;
use shard_api::settings::PROMOTION;
use weir_client::backup::{ClusterData, Part, Setting};

use super::sender::parts;
use crate::out::word;

/// The users, settings and defaults of a backup that the cluster lacks, or has with other values.
#[derive(Debug, Default)]
pub(super) struct Additions {
    pub(super) missing: ClusterData,
    /// The names of the users, settings and defaults that the cluster lacks, for display.
    pub(super) missing_names: Vec<String>,
    pub(super) differing_names: Vec<String>,
}

impl Additions {
    pub(super) fn of(manifest: &Manifest, own: &ClusterData) -> Self {
        let setting = |(name, value): &(Bytes, u64)| Setting {
            name: String::from_utf8_lossy(name).into_owned(),
            value: *value,
        };
        let settings = manifest
            .settings
            .iter()
            .map(setting)
            .filter(|it| !PROMOTION.contains(&&*it.name))
            .collect();
        let user = |it: &Part| word(&it.name);
        let prefix = |it: &Part| format!("the defaults of {}", word(&it.name));
        let mut additions = Self::default();
        additions.missing = ClusterData {
            users: additions.note_missing(parts(manifest.users.clone()), &own.users, user),
            settings: additions
                .note_missing(settings, &own.settings, |it: &Setting| it.name.clone()),
            defaults: additions.note_missing(
                parts(manifest.defaults.clone()),
                &own.defaults,
                prefix,
            ),
        };
        additions
    }

    /// Notes the names of the saved items that are missing or differ, and returns the missing ones.
    fn note_missing<T: PartialEq>(
        &mut self,
        saved: Vec<T>,
        own: &[T],
        name: impl Fn(&T) -> String,
    ) -> Vec<T> {
        let own_names = Vec::from_iter(own.iter().map(&name));
        let mut missing = Vec::new();
        for item in saved.into_iter().filter(|item| !own.contains(item)) {
            if own_names.contains(&name(&item)) {
                self.differing_names.push(name(&item));
            } else {
                self.missing_names.push(name(&item));
                missing.push(item);
            }
        }
        missing
    }
}
