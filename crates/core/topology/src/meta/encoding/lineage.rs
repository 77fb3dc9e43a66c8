//! The encoding of a [`Lineage`], in its file and between nodes.
//!
//! ```text
//! lineage  1, count u32, former clusters, count u32, fences
//! former   id u128, 0 | 1 and fence id u64, voters u32, count u32, each: node u64, peer text, is voter u8
//! fence    id u64, cluster u128, is lifted u8, successor: cluster u128, node u64, resp text, grpc text
//! ```

use base::ClusterId;

use super::fields::{
    MetaFields, Writer, finish, open, read_all, read_flag, read_node, read_optional, read_text,
};
use crate::lineage::{Fence, FenceId, FormerCluster, FormerNode, KEPT_MAX, Lineage, Successor};
use crate::meta::Malformed;

impl Lineage {
    pub fn encode(&self) -> Vec<u8> {
        let mut to = Writer::default();
        to.count(self.former.len());
        self.former.iter().for_each(|former| put_former(&mut to, former));
        to.count(self.fences.len());
        self.fences.iter().for_each(|fence| put_fence(&mut to, fence));
        to.0
    }

    /// Decodes a cluster's lineage: the record of its former clusters and of the fences on it.
    ///
    /// # Errors
    /// These are not the bytes of a lineage.
    pub fn decode(bytes: &[u8]) -> Result<Self, Malformed> {
        let mut from = open(bytes, "lineage")?;
        let former: Vec<_> = read_all(&mut from, read_former)?;
        let fences: Vec<_> = read_all(&mut from, read_fence)?;
        finish(&from)?;
        if former.len().max(fences.len()) > KEPT_MAX {
            return Err(from.end_error());
        }
        Ok(Self { former, fences })
    }
}

fn put_former(to: &mut Writer, former: &FormerCluster) {
    put_cluster(to, former.id);
    match former.fence {
        Some(fence) => to.tagged(1, fence.0),
        None => to.u8(0),
    }
    to.count(former.voters_count);
    to.count(former.nodes.len());
    for (id, node) in &former.nodes {
        to.u64(id.0);
        to.text(&node.peer);
        to.u8(node.is_voter.into());
    }
}

fn read_former(from: &mut MetaFields<'_>) -> Result<FormerCluster, Malformed> {
    let node = |from: &mut MetaFields<'_>| {
        let id = read_node(from)?;
        Ok((id, FormerNode { peer: read_text(from)?, is_voter: read_flag(from)? }))
    };
    Ok(FormerCluster {
        id: read_cluster(from)?,
        fence: read_optional(from, |from| from.u64().map(FenceId))?,
        voters_count: from.u32()? as usize,
        nodes: read_all(from, node)?,
    })
}

fn put_fence(to: &mut Writer, fence: &Fence) {
    to.u64(fence.id.0);
    put_cluster(to, fence.cluster);
    to.u8(fence.is_lifted.into());
    put_cluster(to, fence.successor.cluster);
    to.u64(fence.successor.node.0);
    to.text(&fence.successor.resp);
    to.text(&fence.successor.grpc);
}

fn read_fence(from: &mut MetaFields<'_>) -> Result<Fence, Malformed> {
    Ok(Fence {
        id: FenceId(from.u64()?),
        cluster: read_cluster(from)?,
        is_lifted: read_flag(from)?,
        successor: Successor {
            cluster: read_cluster(from)?,
            node: read_node(from)?,
            resp: read_text(from)?,
            grpc: read_text(from)?,
        },
    })
}

fn put_cluster(to: &mut Writer, cluster: ClusterId) {
    to.0.extend_from_slice(&cluster.0.to_le_bytes());
}

fn read_cluster(from: &mut MetaFields<'_>) -> Result<ClusterId, Malformed> {
    Ok(ClusterId(u128::from_le_bytes(from.array()?)))
}
