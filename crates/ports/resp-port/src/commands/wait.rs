//! WAIT and WAITAOF: how many followers have synced every write of this connection. Each
//! acknowledged write is on the disks of a majority already; the commands wait for more.

use dialect::commands::xread::{Block, block};
use dialect::protocol::arguments::{Args, integer};
use dialect::protocol::error::SyntaxError;
use dialect::protocol::reply::ReplyForm;

/// The arguments of WAIT or WAITAOF.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct WaitRequest {
    /// The number of followers to wait for; the leader is not counted.
    pub(crate) replicas: usize,
    pub(crate) block: Block,
    pub(crate) form: ReplyForm,
}

pub(crate) fn wait(args: Args<'_>) -> Result<WaitRequest, SyntaxError> {
    // A negative number counts as 0, as in Redis.
    let replicas = usize::try_from(integer(&args[1])?).unwrap_or(0);
    Ok(WaitRequest { replicas, block: block(&args[2])?, form: ReplyForm::NullArray })
}

pub(crate) fn wait_aof(args: Args<'_>) -> Result<WaitRequest, SyntaxError> {
    let number = |arg, max| {
        let fitting = integer(arg)?;
        let fitting = u32::try_from(fitting).ok().filter(|number| *number <= max);
        fitting.ok_or(SyntaxError::OutOfRange { max })
    };
    number(&args[1], 1)?;
    let replicas = number(&args[2], i32::MAX.unsigned_abs())? as usize;
    Ok(WaitRequest { replicas, block: block(&args[3])?, form: ReplyForm::WaitAof })
}

#[cfg(test)]
mod tests {
    use dialect::protocol::arguments::args;

    use super::*;

    #[test]
    fn numbers_have_the_ranges_of_redis() {
        let replicas = |line: &str| wait(&args(line)).map(|wanted| wanted.replicas);
        assert_eq!(replicas("WAIT 2 100"), Ok(2));
        assert_eq!(replicas("WAIT -1 100"), Ok(0));
        assert_eq!(replicas("WAIT x 100"), Err(SyntaxError::NotInteger));
        assert_eq!(replicas("WAIT 1 -1"), Err(SyntaxError::TimeoutNegative));
        assert_eq!(replicas("WAIT 1 x"), Err(SyntaxError::TimeoutNotInteger));
        let aof = |line: &str| wait_aof(&args(line)).map(|wanted| wanted.replicas);
        assert_eq!(aof("WAITAOF 1 2 0"), Ok(2));
        assert_eq!(aof("WAITAOF 2 2 0"), Err(SyntaxError::OutOfRange { max: 1 }));
        let max = i32::MAX.unsigned_abs();
        assert_eq!(aof("WAITAOF 0 -1 0"), Err(SyntaxError::OutOfRange { max }));
    }
}
