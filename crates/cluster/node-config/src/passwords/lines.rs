//! The one parser of password files, for nodes and for the command line. Reads no files.

use tls::without_mark;

/// The passwords in a file, in order: its lines, without blank ones and without comments. If the file
/// has only lines that look like comments, those lines are the passwords.
pub(super) fn passwords(file: &[u8]) -> Vec<Vec<u8>> {
    let decoded = from_utf16(file);
    let text = decoded.as_ref().map_or(file, String::as_bytes);
    let lines = text.split(|byte| *byte == b'\n').map(|line| {
        // Files that were joined have a mark at the beginning of each.
        let line = without_mark(line);
        line.strip_suffix(b"\r").unwrap_or(line)
    });
    let mut all: Vec<_> = lines.filter(|it| !it.trim_ascii().is_empty()).map(Vec::from).collect();
    if !all.iter().all(|line| is_like_comment(line)) {
        all.retain(|line| !is_like_comment(line));
    }
    if let Some(whole) = whole(file, text)
        && !all.contains(&whole)
    {
        all.push(whole);
    }
    all
}

/// The whole file without its last line end. The first release took that for the one password,
/// whatever its bytes. `None` if the text of the file is only line ends.
fn whole(file: &[u8], text: &[u8]) -> Option<Vec<u8>> {
    let text = without_mark(text);
    let whole = file.strip_suffix(b"\n").unwrap_or(file);
    let whole = whole.strip_suffix(b"\r").unwrap_or(whole);
    text.iter().any(|byte| !b"\r\n".contains(byte)).then(|| whole.to_vec())
}

/// Whether a line's first word is `#`, or several of them. `#secret` is a password.
pub(super) fn is_like_comment(line: &[u8]) -> bool {
    let first = line.trim_ascii_start().split(u8::is_ascii_whitespace).next().unwrap_or_default();
    !first.is_empty() && first.iter().all(|byte| *byte == b'#')
}

/// The text of a file in UTF-16, which PowerShell writes. Without a byte-order mark, UTF-16 is
/// known by the zero in every second byte.
fn from_utf16(file: &[u8]) -> Option<String> {
    let (pairs, []) = file.as_chunks::<2>() else { return None };
    let are_zero = |at: usize| pairs.len() > 1 && pairs.iter().all(|pair| pair[at] == 0);
    let unit = match pairs.first()? {
        [0xff, 0xfe] => u16::from_le_bytes,
        [0xfe, 0xff] => u16::from_be_bytes,
        _ if are_zero(1) => u16::from_le_bytes,
        _ if are_zero(0) => u16::from_be_bytes,
        _ => return None,
    };
    char::decode_utf16(pairs.iter().copied().map(unit)).collect::<Result<_, _>>().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The passwords of a file, without the whole file.
    fn lines(file: impl AsRef<[u8]>) -> Vec<String> {
        let mut all = passwords(file.as_ref());
        all.pop();
        all.into_iter().map(|it| String::from_utf8(it).unwrap()).collect()
    }

    #[test]
    fn a_comment_beside_a_password_is_no_password() {
        assert_eq!(
            lines("# new since May\nnew\n#\n  # old\n###\n## x\n#\ty\nold\n"),
            ["new", "old"]
        );
        assert_eq!(lines("\u{feff}# a comment\r\n#secret\r\na # b\r\n"), ["#secret", "a # b"]);
    }

    #[test]
    fn a_line_like_a_comment_stays_the_password_of_a_file_without_another() {
        assert_eq!(passwords(b"# all there is\n"), [b"# all there is"]);
    }

    #[test]
    fn utf16_is_read_in_both_orders_with_and_without_a_mark() {
        for text in ["\u{feff}# note\r\ngr\u{fc}n\r\nold\r\n", "gr\u{fc}n\nold\n"] {
            for order in [u16::to_le_bytes, u16::to_be_bytes] {
                let file: Vec<u8> = text.encode_utf16().flat_map(order).collect();
                assert_eq!(lines(file), ["gr\u{fc}n", "old"]);
            }
        }
    }

    #[test]
    fn a_file_that_an_editor_shows_as_empty_has_no_password() {
        for file in [&b"\xef\xbb\xbf"[..], b"\xef\xbb\xbf\r\n", b"\n\n", b"\xff\xfe\r\0\n\0"] {
            assert!(passwords(file).is_empty(), "{}", file.escape_ascii());
        }
    }
}
