//! Checks the history of a number that clients increment and read: no increment is lost or applied
//! twice, and no read is stale.

use std::time::Duration;

/// One operation. Increments that certainly failed are left out.
#[derive(Clone, Copy, Debug)]
pub struct Op {
    pub call: Duration,
    pub ret: Duration,
    pub is_increment: bool,
    /// The value in the reply; `None` without a reply.
    pub value: Option<u64>,
}

/// Returns the first violation, if there is one.
pub fn check(ops: &[Op]) -> Option<String> {
    ops.iter().find_map(|op| {
        let value = op.value?;
        let increments = || ops.iter().filter(|other| other.is_increment);
        let before = ops.iter().filter(|other| other.ret < op.call).filter_map(|other| other.value);
        let least = before.max().unwrap_or(0) + u64::from(op.is_increment);
        let most = increments().filter(|other| other.call <= op.ret).count() as u64;
        if increments().filter(|other| other.value == op.value).count() > 1 {
            return Some(format!("two increments return {value}"));
        }
        (!(least..=most).contains(&value))
            .then(|| format!("the counter must be {least} to {most}: {op:?}"))
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Whether these operations, one after the other, pass.
    fn passes(ops: &[(bool, Option<u64>)]) -> bool {
        let op = |(&(is_increment, value), at)| {
            let call = Duration::from_secs(at);
            Op { call, ret: call, is_increment, value }
        };
        check(&ops.iter().zip(0..).map(op).collect::<Vec<_>>()).is_none()
    }

    #[test]
    fn lost_and_doubled_increments_are_found() {
        assert!(passes(&[(true, Some(1)), (true, None), (false, Some(1)), (true, Some(3))]));
        assert!(!passes(&[(true, Some(1)), (true, Some(1))]));
        assert!(!passes(&[(true, Some(1)), (false, Some(0))]));
        assert!(!passes(&[(true, None), (false, Some(2))]));
    }
}
