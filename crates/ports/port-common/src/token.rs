//! Tokens: numbers that a caller gets as text, and hands back unchanged. No I/O.

/// Formats a token as text: its numbers, joined by `-`.
pub fn text<const N: usize>(numbers: [u64; N]) -> String {
    let mut text = String::with_capacity(32);
    for number in numbers {
        text.push_str(itoa::Buffer::new().format(number));
        text.push('-');
    }
    text.pop();
    text
}

/// Reads what [`text`] wrote.
pub fn numbers<const N: usize>(token: &[u8]) -> Option<[u64; N]> {
    let mut parts = str::from_utf8(token).ok()?.split('-');
    let mut numbers = [0; N];
    for number in &mut numbers {
        *number = parts.next()?.parse().ok()?;
    }
    parts.next().is_none().then_some(numbers)
}
