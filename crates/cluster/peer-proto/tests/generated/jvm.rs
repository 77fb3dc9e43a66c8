//! The copy of the public protos for Java, Kotlin and Scala. There, a field `string stream` also gets the method
//! `getStreamBytes()`, which clashes with the getter of a field `stream_bytes`. The copy calls that one `stream_raw`.

/// The folder of the copy, which has the same layout as `proto/`.
pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../clients/jvm");

const HEAD: &str = "\
// A copy for the JVM, which `scripts/fix` derives from `proto/`. Fields of the type `bytes` end with `_raw` here
// instead of `_bytes`, with which the generated Java would not compile. The messages are the same on the wire.

";

/// The text of a file in the copy.
pub(crate) fn copy_of(original: &str) -> String {
    let twins = Vec::from_iter(original.lines().filter_map(twin_in));
    let line_in_copy = |line: &str| match twin_in(line) {
        Some(twin) => {
            let line = line.replacen(&format!("{twin}_bytes"), &format!("{twin}_raw"), 1);
            line.replacen(';', &format!(" [json_name = \"{}Bytes\"];", camel_case(twin)), 1)
        }
        None => twins.iter().fold(line.to_owned(), |comment, twin| {
            comment.replace(&format!("`{twin}_bytes`"), &format!("`{twin}_raw`"))
        }),
    };
    original.lines().fold(HEAD.to_owned(), |copy, line| copy + &line_in_copy(line) + "\n")
}

/// `stream`, if the line declares the field `bytes stream_bytes`.
fn twin_in(line: &str) -> Option<&str> {
    let declaration = line.trim_start().trim_start_matches("repeated ").strip_prefix("bytes ")?;
    Some(declaration.split_once("_bytes = ")?.0)
}

fn camel_case(name: &str) -> String {
    let mut words = name.split('_');
    let first = words.next().unwrap_or_default().to_owned();
    words.fold(first, |text, word| text + &word[..1].to_uppercase() + &word[1..])
}
