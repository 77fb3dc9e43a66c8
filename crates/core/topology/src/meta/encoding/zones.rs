//! Encodes and decodes the nodes' availability zones. The parent module has the byte layout.

use std::collections::BTreeMap;

use base::NodeId;

use super::fields::{MetaFields, Writer, read_all, read_node, read_text};
use crate::meta::Malformed;
use crate::zone::Zone;

impl Writer {
    pub(super) fn zones(&mut self, zones: &BTreeMap<NodeId, Zone>) {
        self.count(zones.len());
        for (node, zone) in zones {
            self.u64(node.0);
            self.text(zone.as_str());
        }
    }

    pub(super) fn optional_zone(&mut self, zone: Option<&Zone>) {
        self.u8(zone.is_some().into());
        if let Some(zone) = zone {
            self.text(zone.as_str());
        }
    }
}

pub(super) fn read_zones(from: &mut MetaFields<'_>) -> Result<BTreeMap<NodeId, Zone>, Malformed> {
    read_all(from, |from| Ok((read_node(from)?, read_zone(from)?)))
}

pub(super) fn read_zone(from: &mut MetaFields<'_>) -> Result<Zone, Malformed> {
    read_text(from)?.parse().map_err(|_| from.end_error())
}
