//! An account is a stream of events. Five clients withdraw at once, and none overdraws it: each
//! appends only if the stream is still as it has read it.

use futures::TryStreamExt;
use futures::future::try_join_all;
use weir_client::{Append, AppendAll, Client, Conditions, Entry, EntryId, Error, Range};

const ACCOUNT: &str = "example:account";
const FEE: i64 = 1;

/// The balance, and the id of the last event that it includes.
async fn load(client: &Client) -> Result<(i64, EntryId), Error> {
    let amount = |event: &Entry| str::from_utf8(event.value("amount")?).ok()?.parse::<i64>().ok();
    let events: Vec<Entry> = client.range(Range::of(ACCOUNT)).try_collect().await?;
    let last_id = events.last().map_or(EntryId::MIN, |event| event.id);
    Ok((events.iter().filter_map(amount).sum(), last_id))
}

/// Returns whether the account had enough.
async fn withdraw(client: &Client, amount: i64) -> Result<bool, Error> {
    loop {
        let (balance, last_id) = load(client).await?;
        if balance < amount + FEE {
            return Ok(false);
        }
        // Both events, or none.
        let events = AppendAll::to(ACCOUNT)
            .entry([("is", "withdrawn".to_owned()), ("amount", (-amount).to_string())])
            .entry([("is", "charged".to_owned()), ("amount", (-FEE).to_string())]);
        match client.append_all(events, Conditions::default().last_id(last_id)).await {
            // Another client was faster: decide again.
            Err(Error::Refused(detail)) if detail.reason == "LAST_ID_DIFFERS" => {}
            appended => return appended.map(|_| true),
        }
    }
}

#[tokio::main(flavor = "current_thread")]
#[expect(clippy::print_stdout, reason = "the example prints its results")]
async fn main() -> Result<(), Error> {
    let nodes = std::env::var("WEIR_NODE").unwrap_or_else(|_| "127.0.0.1:6381".to_owned());
    let client = Client::connect(nodes.split(','))?;
    client.delete_stream(ACCOUNT).await?;
    client.append(Append::to(ACCOUNT).field("is", "deposited").field("amount", "100")).await?;

    let outcomes = try_join_all((0..5).map(|_| withdraw(&client, 30))).await?;
    let paid_count = outcomes.into_iter().filter(|is_paid| *is_paid).count();
    let (balance, _) = load(&client).await?;
    println!("{paid_count} of 5 withdrawals were paid, and {balance} is left");
    Ok(())
}
