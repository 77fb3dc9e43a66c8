//! `IntoBytes`: what may stand for a name or a value.

use std::borrow::Cow;

use bytes::{Bytes, BytesMut};

use crate::EntryId;

/// The name of a stream, group or field, or a field's value. Owned text and bytes are moved, and borrowed ones are copied.
/// Numbers, booleans and ids become text.
pub trait IntoBytes {
    /// Returns the bytes that are stored.
    fn into_bytes(self) -> Bytes;
}

impl<T: AsRef<[u8]> + ?Sized> IntoBytes for &T {
    fn into_bytes(self) -> Bytes {
        Bytes::copy_from_slice(self.as_ref())
    }
}

macro_rules! convert_by {
    ($convert:expr => $($type:ty),*) => {$(
        impl IntoBytes for $type {
            fn into_bytes(self) -> Bytes {
                $convert(self).into()
            }
        }
    )*};
}

convert_by!(std::convert::identity => Bytes, BytesMut, String, Vec<u8>, Box<[u8]>);
convert_by!(Cow::into_owned => Cow<'_, str>);
convert_by!(text_of => bool, char, EntryId, f32, f64);
convert_by!(text_of => i8, i16, i32, i64, i128, isize, u8, u16, u32, u64, u128, usize);

fn text_of(value: impl ToString) -> String {
    value.to_string()
}

#[cfg(test)]
mod tests {
    use crate::Append;

    #[test]
    fn names_and_values_may_be_borrowed_or_numbers() {
        let name = String::from("item");
        let append = Append::to(name.as_str()).field(&name, 7).field(1_u8, 0.5).field(b"a", true);
        let texts = [("item", "7"), ("1", "0.5"), ("a", "true")];
        assert_eq!(append.fields, texts.map(|(name, value)| (name.into(), value.into())));
    }
}
