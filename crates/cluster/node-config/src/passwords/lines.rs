//! The one parser of password files, for nodes and for the command line. Reads no files.

/// The passwords in a file, in order: its lines, without blank ones and without comments. If the file
/// has only lines that look like comments, those lines are the passwords. `None` if the file is not text.
pub(super) fn passwords(file: &[u8]) -> Option<Vec<Vec<u8>>> {
    // PowerShell writes UTF-16, with the byte-order mark by which this call knows it.
    let (text, _, is_malformed) = encoding_rs::UTF_8.decode(file);
    if is_malformed || text.contains('\0') {
        return None;
    }
    // Files that were joined have a mark at the beginning of each.
    let lines = text.split('\n').map(|line| line.trim_start_matches('\u{feff}'));
    let lines = lines.map(|line| line.strip_suffix('\r').unwrap_or(line));
    let mut all: Vec<_> = lines.filter(|it| !it.trim_ascii().is_empty()).map(Vec::from).collect();
    if !all.iter().all(|line| is_like_comment(line)) {
        all.retain(|line| !is_like_comment(line));
    }
    Some(all)
}

/// Whether a line's first word is `#`, or several of them. `#secret` is a password.
pub(super) fn is_like_comment(line: &[u8]) -> bool {
    let first = line.trim_ascii_start().split(u8::is_ascii_whitespace).next().unwrap_or_default();
    !first.is_empty() && first.iter().all(|byte| *byte == b'#')
}

#[cfg(test)]
mod tests {
    use super::*;

    fn lines(file: impl AsRef<[u8]>) -> Vec<String> {
        let all = passwords(file.as_ref()).unwrap();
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
        assert_eq!(lines("# all there is\n"), ["# all there is"]);
    }

    #[test]
    fn utf16_is_read_only_with_a_mark() {
        for order in [u16::to_le_bytes, u16::to_be_bytes] {
            let file = Vec::from_iter(
                "\u{feff}# note\r\ngr\u{fc}n\r\nold\r\n".encode_utf16().flat_map(order),
            );
            assert_eq!(lines(&file), ["gr\u{fc}n", "old"]);
            assert_eq!(passwords(&file[2..14]), None);
        }
    }

    #[test]
    fn a_file_that_an_editor_shows_as_empty_has_no_password() {
        for file in [&b"\xef\xbb\xbf"[..], b"\xef\xbb\xbf\r\n", b"\n\n", b"\xff\xfe\r\0\n\0"] {
            assert!(lines(file).is_empty(), "{}", file.escape_ascii());
        }
    }
}
