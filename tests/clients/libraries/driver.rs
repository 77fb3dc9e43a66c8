//! Makes the calls that the runner of the scenarios orders, and prints what happens: see README.md. The library's warnings
//! go to the standard error.
#![expect(clippy::unwrap_used, reason = "a test ends at what it did not expect")]
#![expect(clippy::print_stdout, reason = "the test reads it")]

use std::collections::HashMap;
use std::sync::{Arc, Mutex};
use std::time::{Duration, UNIX_EPOCH};

use anyhow::{anyhow, bail};
use futures::future::{BoxFuture, try_join_all};
use futures::{FutureExt, TryStreamExt};
use tokio::sync::{Notify, mpsc, oneshot};
use tokio::task::JoinSet;
use weir_client::{
    Append, AppendAll, AppendMulti, Client, Conditions, ConsumerGroup, Declaration, Entry, Erased,
    Erasure, Error, Follow, JobName, JobResult, JobState, ListedJob, Lost, LostBecause, Redrive,
    SavedValue, Schedule, Selection, Verdict, When, addresses_in,
};

struct Options(HashMap<String, String>);

impl Options {
    fn number(&self, name: &str, default: u32) -> u32 {
        self.0.get(name).map_or(default, |it| it.parse().unwrap())
    }

    fn time(&self, name: &str, default_ms: u32) -> Duration {
        Duration::from_millis(self.number(name, default_ms).into())
    }

    fn job(&self) -> JobName {
        match self.0.get("id") {
            Some(id) => JobName::Id(id.parse().unwrap()),
            None => JobName::request("app", &self.0["request"]),
        }
    }

    fn selection(&self) -> Selection {
        let selection =
            self.0.get("state").into_iter().fold(Selection::default(), Selection::state);
        self.0
            .get("having")
            .map(|it| it.replace(':', "="))
            .into_iter()
            .fold(selection, Selection::having)
    }
}

struct Play {
    client: Client,
    stream: String,
    /// For each call of the handler, in their order.
    waiting: Mutex<Vec<(Option<oneshot::Sender<String>>, SavedValue)>>,
    /// The metadata of the last unknown outcome.
    unknown: Mutex<HashMap<String, String>>,
    stop: Notify,
    abandon: Notify,
}

fn text(entry: &Entry, name: &str) -> Option<String> {
    Some(String::from_utf8(entry.value(name)?.to_vec()).unwrap())
}

fn act(order: &str, n: String) -> anyhow::Result<Verdict> {
    Ok(match order {
        "returns" => Verdict::Ack,
        "answers" => Verdict::AckWith(JobResult::Value(n.into())),
        "overflows" => Verdict::AckWith(JobResult::Value("x".repeat(9002).into())),
        "rejects" => Verdict::DeadLetter("it is malformed".into()),
        "snoozes" => Verdict::ReleaseAfter(Duration::from_millis(10)),
        "fails" => bail!("it is broken"),
        "wraps" => return Err(anyhow!("the disk is full").context("the upload has failed")),
        "panics" => panic!("it has crashed"),
        _ => panic!("{order} is no order"),
    })
}

async fn tell(n: String, lost: Lost) {
    lost.wait().await;
    let because = match lost.because().unwrap() {
        LostBecause::TimedOut => "timed_out".to_owned(),
        other => format!("{other:?}").to_lowercase(),
    };
    println!("told {n} {because}");
}

async fn save(saved: SavedValue, word: String) {
    match saved.save(if word == "large" { "x".repeat(9002) } else { word.clone() }).await {
        Ok(()) => println!("saved {word}"),
        Err(error) => println!("save failed {error:?}"),
    }
}

fn saved_in(state: &JobState) -> String {
    state.saved().map_or("none".to_owned(), |it| it.escape_ascii().to_string())
}

impl Play {
    fn group(&self) -> ConsumerGroup {
        self.client.group(&self.stream, "g")
    }

    /// Jobs whose field `does` has an order are handled before the future is made. A batch's handler gets no delivery counts,
    /// so it prints `?` for them.
    fn handle(&self, jobs: &[Entry], count: &str) -> BoxFuture<'static, anyhow::Result<Verdict>> {
        let (sender, order) = oneshot::channel::<String>();
        let mut waiting = self.waiting.lock().unwrap();
        let saved = SavedValue::of(jobs[0].id);
        waiting.push((Some(sender), saved.clone()));
        let number = waiting.len();
        drop(waiting);
        let named = Vec::from_iter(jobs.iter().map(|it| format!("{}@{count}", it.id.ms)));
        println!("began {}", named.join(" "));
        if let Some(value) = saved.get() {
            println!("has {}", value.escape_ascii());
        }
        let n = jobs[0].id.ms.to_string();
        tokio::spawn(tell(n.clone(), Lost::of(jobs[0].id)));
        match jobs.iter().filter_map(|job| text(job, "does")).min_by_key(|it| it == "returns") {
            Some(planned) => std::future::ready(act(&planned, n)).boxed(),
            None => Box::pin(async move {
                let order = order.await?;
                println!("returned {number}");
                act(&order, n)
            }),
        }
    }

    async fn work(&self, options: &Options, kind: &str) -> Result<String, Error> {
        let places = options.number("places", 1);
        let worker = self.group().worker().concurrency(places);
        let worker = worker.drain_timeout(options.time("drain", 3_600_000));
        let worker = worker.timeout(options.time("timeout", 3_600_000));
        let working = async {
            let stop = self.stop.notified();
            if kind == "work" {
                return worker
                    .try_run(|job, count| self.handle(&[job], &count.to_string()), stop)
                    .await;
            }
            let handler = |jobs: Vec<Entry>| self.handle(&jobs, "?");
            worker.try_run_batches(places, options.time("wait", 10), handler, stop).await
        };
        tokio::select! {
            ended = working => ended?,
            () = self.abandon.notified() => {}
        }
        Ok("work ended".into())
    }

    async fn append(&self, options: &Options, kind: &str) -> Result<String, Error> {
        let stream = options.0.get("stream").unwrap_or(&self.stream);
        let ids = self.unknown.lock().unwrap().clone();
        let ids = options.0.get("repeats").map(|_| (&ids["producer"], &ids["request_id"]));
        let one = async |_| {
            let single = Append::to(stream).field("n", 0);
            let all = AppendAll::to(stream).entry([("n", 0)]);
            let multi = AppendMulti::default().append(all.clone());
            let always = Conditions::default();
            match (kind, ids) {
                ("append", None) => self.client.append(single).await.map(drop),
                ("append", Some((name, id))) => {
                    self.client.append_once(single, name, id).await.map(drop)
                }
                ("append_all", None) => self.client.append_all(all, always).await.map(drop),
                ("append_all", Some((name, id))) => {
                    self.client.append_all(all, always.once(name, id)).await.map(drop)
                }
                (_, None) => self.client.append_multi(multi).await.map(drop),
                (_, Some((name, id))) => {
                    self.client.append_multi(multi.once(name, id)).await.map(drop)
                }
            }
        };
        try_join_all((0..options.number("count", 1)).map(one)).await?;
        Ok("appended".into())
    }

    async fn follow(&self, options: &Options) -> Result<String, Error> {
        let follow = Follow::of(&self.stream);
        let follow = match (options.0.get("after"), options.0.get("since")) {
            (Some(id), _) => follow.after(id.parse().unwrap()),
            (_, Some(_)) => follow.since(UNIX_EPOCH + options.time("since", 0)),
            _ => follow,
        };
        let mut entries = self.client.start_following(follow).await?;
        println!("following");
        while let Some(entry) = entries.try_next().await? {
            println!("followed {}", entry.id.ms);
        }
        Ok("follow ended".into())
    }

    async fn erase(&self, options: &Options) -> Result<String, Error> {
        let erasure = Erasure::of(&self.stream)
            .selection(options.selection())
            .dry_run(options.0.contains_key("dry"));
        let Erased { entries, dead_letters, scheduled, results, unmatched_results, .. } =
            self.client.erase(erasure).await?;
        Ok(format!("erased {entries} {dead_letters} {scheduled} {results} {unmatched_results}"))
    }

    async fn wait(&self, options: &Options) -> Result<String, Error> {
        let state =
            self.group().job(options.job()).wait(options.time("timeout", 3_600_000)).await?;
        Ok(match state.result()? {
            JobResult::Value(value) => format!("waited done {}", str::from_utf8(&value).unwrap()),
            other => format!("waited done {other:?}"),
        })
    }

    async fn watch(&self, options: &Options) -> Result<String, Error> {
        let mut states = self.group().job(options.job()).watch();
        let mut last = JobState::Unknown;
        while let Some(state) = states.try_next().await? {
            if !state.has_ended() {
                println!("watched {} {}", state.name(), saved_in(&state));
            }
            last = state;
        }
        Ok(format!("watch ended {}", last.name()))
    }

    /// The calls that need only a line or two.
    async fn ask(&self, verb: &str, options: &Options) -> Result<String, Error> {
        let group = self.group();
        let has = |name| options.0.contains_key(name);
        Ok(match verb {
            "state" => format!("state {}", group.job(options.job()).state().await?.name()),
            "cancel" if has("request") => {
                format!("cancelled {}", group.job(options.job()).cancel("").await?.name())
            }
            "cancel" if has("dry") => {
                format!("cancelled {}", group.cancel_all_dry_run(options.selection()).await?)
            }
            "cancel" => format!("cancelled {}", group.cancel_all(options.selection(), "").await?),
            "jobs" => {
                let shown = |it: ListedJob| {
                    format!("{}:{}:{}", it.entry.id.ms, it.state.name(), saved_in(&it.state))
                };
                let listed: Vec<_> =
                    group.jobs(options.selection()).map_ok(shown).try_collect().await?;
                format!("listed {}", listed.join(" "))
            }
            "redrive" => {
                let steps = group
                    .redrive_with(Redrive::selection(options.selection()).afresh(has("afresh")));
                format!(
                    "redriven {}",
                    steps.try_fold(0, async |sum, it| Ok(sum + it.redriven)).await?
                )
            }
            "get" => {
                let entry = self.client.get(&self.stream, options.0["id"].parse().unwrap()).await?;
                format!("got {}", entry.map_or("none".to_owned(), |it| it.id.ms.to_string()))
            }
            "schedule" => {
                let entry =
                    Schedule::to(&self.stream, When::In(options.time("delay", 0))).field("n", 0);
                let entry = match options.0.get("name") {
                    Some(name) => entry.replacing(name).max_wait(options.time("max_wait", 0)),
                    None => entry.request_id("app", &options.0["request"]),
                };
                self.client.schedule(entry).await.map(|_| "scheduled".into())?
            }
            "declare" => {
                let declaration =
                    Declaration::default().start_within(options.time("start_within", 0));
                let field = options.0.get("newest_wins").cloned().unwrap_or_default();
                group
                    .declare(declaration.newest_wins(has("newest_wins")).order_by(field))
                    .await
                    .map(|_| "declared".into())?
            }
            _ => panic!("{verb} is no call"),
        })
    }

    async fn perform(self: Arc<Self>, verb: String, options: Options) {
        let (name, result) = match &*verb {
            "work" | "batches" => ("work", self.work(&options, &verb).await),
            "append" | "append_all" | "append_multi" => {
                ("append", self.append(&options, &verb).await)
            }
            "follow" => ("follow", self.follow(&options).await),
            "erase" => ("erase", self.erase(&options).await),
            "wait" => ("wait", self.wait(&options).await),
            "watch" => ("watch", self.watch(&options).await),
            _ => (&*verb, self.ask(&verb, &options).await),
        };
        match result {
            Ok(line) => println!("{line}"),
            Err(Error::Unknown(detail)) => {
                *self.unknown.lock().unwrap() = detail.metadata;
                println!("{name} failed unknown");
            }
            Err(Error::Unavailable(_)) => println!("{name} failed unavailable"),
            Err(
                Error::Invalid(it)
                | Error::NotFound(it)
                | Error::Refused(it)
                | Error::WaitTimeout(it),
            ) => {
                println!("{name} failed {}", it.reason);
            }
            Err(error) => println!("{name} failed {error:?}"),
        }
    }
}

fn connect(options: &Options) -> Arc<Play> {
    let builder = Client::builder(addresses_in(&options.0["nodes"]));
    Arc::new(Play {
        client: builder.timeout(options.time("timeout", 0)).build().unwrap(),
        stream: options.0["stream"].clone(),
        waiting: Mutex::default(),
        unknown: Mutex::default(),
        stop: Notify::new(),
        abandon: Notify::new(),
    })
}

#[tokio::main(flavor = "current_thread")]
async fn main() {
    std::panic::set_hook(Box::new(|_| {}));
    let (sender, mut lines) = mpsc::unbounded_channel();
    std::thread::spawn(move || {
        std::io::stdin().lines().try_for_each(|it| sender.send(it.unwrap()))
    });
    let mut current = None;
    let mut tasks = JoinSet::new();
    while let Some(line) = lines.recv().await {
        let words = Vec::from_iter(line.split(' '));
        let pairs = words.iter().filter_map(|word| word.split_once('='));
        let options = Options(pairs.map(|(name, value)| (name.into(), value.into())).collect());
        if words[0] == "connect" {
            current = Some(connect(&options));
            continue;
        }
        let play = current.clone().unwrap();
        match words[..] {
            ["handler", number, order] => {
                let handler =
                    play.waiting.lock().unwrap()[number.parse::<usize>().unwrap() - 1].0.take();
                // A handler that has timed out is gone.
                drop(handler.unwrap().send(order.to_owned()));
            }
            ["handler", number, "saves", value] => {
                let saved =
                    play.waiting.lock().unwrap()[number.parse::<usize>().unwrap() - 1].1.clone();
                tasks.spawn(save(saved, value.to_owned()));
            }
            ["stop"] => play.stop.notify_one(),
            ["abandon"] => play.abandon.notify_one(),
            ["close"] => {
                tasks.shutdown().await;
                println!("closed");
            }
            _ => drop(tasks.spawn(play.perform(words[0].to_owned(), options))),
        }
    }
}
