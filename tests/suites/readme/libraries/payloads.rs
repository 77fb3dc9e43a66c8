//! Generated types and values: an append is refused or reads back equal, in Rust and between the libraries.

mod types;

use std::fmt::Debug;

use proptest::test_runner::{Config, RngSeed, TestRunner};
use serde_json::Value;
use weir_client::{Entry, Payload, TypedEntry};

use types::{Adjacent, Case, Distinct, Flattened, Member, Plain, Renamed, Tagged, Untagged};

fn runner(cases: u32) -> TestRunner {
    let rng_seed = RngSeed::Fixed(test_size::seed());
    TestRunner::new(Config { cases, rng_seed, failure_persistence: None, ..Config::default() })
}

/// Checks that data is accepted, and what is read if its entry has a further field or lacks one.
fn check_ordinary<T: Payload + Debug>(data: T) {
    let TypedEntry { data, entry } = TypedEntry::new(data).unwrap();
    let read =
        |fields| TypedEntry::<T>::try_from(Entry { fields, ..entry.clone() }).map(|it| it.data);
    assert_eq!(read(entry.fields.clone()).unwrap(), data);
    assert_eq!(
        read([&entry.fields[..], &[("further".into(), "7".into())]].concat()).unwrap(),
        data
    );
    for at in 0..entry.fields.len() {
        let mut fields = entry.fields.clone();
        let (name, _) = fields.remove(at);
        if let Ok(rest) = read(fields) {
            let members = serde_json::to_value(rest).unwrap();
            assert_eq!(members[str::from_utf8(&name).unwrap()], Value::Null, "{data:?}");
        }
    }
}

#[test]
fn ordinary_types_read_back_equal_and_a_missing_member_is_never_made_up() {
    let check = |case: Case| {
        let plain = case.adopt();
        let Plain { a, b, .. } = plain.clone();
        check_ordinary(plain.clone());
        check_ordinary(Renamed { a: a.clone(), b: b.clone() });
        check_ordinary(Flattened { own: a.clone(), rest: plain.clone() });
        check_ordinary(Tagged::First { a: Member(b.0) });
        check_ordinary(Tagged::Second(plain.clone()));
        check_ordinary(Adjacent::First(a.clone()));
        check_ordinary(Adjacent::Second(plain));
        check_ordinary(Distinct::Second { second: true, a });
        Ok(())
    };
    runner(300).run(&Case::any(), check).unwrap();
}

#[test]
fn a_variant_without_a_tag_is_refused_with_advice_or_reads_back_as_itself() {
    let check = |case: Case| {
        let plain = case.adopt();
        let b = plain.b.clone();
        for data in [Untagged::Full(plain), Untagged::Partial { a: b.clone(), b }] {
            match TypedEntry::new(data) {
                Ok(written) => {
                    assert_eq!(TypedEntry::try_from(written.entry.clone()).unwrap(), written)
                }
                Err(error) => assert!(error.to_string().contains("tag"), "{error}"),
            }
        }
        Ok(())
    };
    runner(300).run(&Case::any(), check).unwrap();
}

mod long {
    use proptest::strategy::{Strategy, ValueTree};
    use tests::cluster::{Cluster, Options};
    use tests::grpc::{self, block_on};

    use super::super::source;
    use super::*;
    use crate::installed::{self, has_libraries};

    /// Each of them writes the case with the number N to the stream `WRITER:N`.
    const WRITERS: [&str; 5] = ["rust", "python", "zod", "valibot", "arktype"];

    #[test]
    #[ignore = "only in the long form"]
    fn what_one_library_writes_the_others_read() {
        if !has_libraries() {
            return;
        }
        let cluster = Cluster::start(&Options::one_node()).unwrap();
        let mut runner = runner(0);
        let cases =
            Vec::from_iter((0..300).map(|_| Case::any().new_tree(&mut runner).unwrap().current()));
        let file = cluster.dir().join("cases.json");
        std::fs::write(&file, serde_json::to_vec(&cases).unwrap()).unwrap();
        let run_others = |words: &[&str]| {
            for (mut command, program) in
                [(installed::python(), "payloads.py"), (installed::node(), "payloads.cjs")]
            {
                command.arg(source(program)).arg(&file).args(words);
                let output = command.env("WEIR_NODE", cluster.nodes[0].grpc()).output().unwrap();
                assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
            }
        };
        run_others(&[]);
        block_on(async {
            let client = grpc::client(&cluster, 0);
            for (number, case) in cases.iter().enumerate() {
                let data = Tagged::Second(case.adopt());
                client.stream(format!("rust:{number}")).append(&data).await.unwrap();
                for writer in WRITERS {
                    let entry = client.last_entry(format!("{writer}:{number}")).await.unwrap();
                    let read = TypedEntry::<Tagged>::try_from(entry.unwrap());
                    assert_eq!(read.unwrap().data, data, "written by {writer}");
                }
            }
        });
        run_others(&WRITERS);
    }
}
