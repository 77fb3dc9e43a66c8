//! `Encoded`, and the macros that derive both directions of an encoding from one list of fields.
//!
//! The type of a field decides its bytes. A type that has several encodings, or whose released forms
//! differ in more than their tag, is written and read by hand.

use base::EntryId;
use bytes::Bytes;

use crate::api::error::Fault;
use crate::api::id::{BlockNumber, StreamNumber};

use super::primitives::{Decoder, Put};

/// A value that has the same encoding wherever it stands.
pub(crate) trait Encoded: Sized {
    fn put(&self, to: &mut impl Put);
    fn read(from: &mut Decoder) -> Result<Self, Fault>;
}

/// Encodes each struct as its fields, in the listed order. A missing field doesn't compile.
macro_rules! records {
    ($($name:ident $(<$item:ident>)? { $($field:tt),* $(,)? })*) => {$(
        impl$(<$item: Encoded>)? Encoded for $name$(<$item>)? {
            fn put(&self, to: &mut impl Put) {
                $(self.$field.put(to);)*
            }

            fn read(from: &mut Decoder) -> Result<Self, Fault> {
                Ok(Self { $($field: Encoded::read(from)?,)* })
            }
        }
    )*};
}

/// Encodes an enum as one byte, the number of the variant, followed by the variant's fields in the listed
/// order. `$unknown` is the fault message for decoding any other number. A number is never reused.
macro_rules! numbered {
    ($($name:ident $(<$item:ident>)?, $unknown:literal {
        $($number:literal => $variant:ident $(($inner:ident))? $({ $($field:ident),* })?,)*
    })*) => {$(
        impl$(<$item: Encoded>)? Encoded for $name$(<$item>)? {
            fn put(&self, to: &mut impl Put) {
                match self {
                    $(Self::$variant $(($inner))? $({ $($field),* })? => {
                        to.put_u8($number);
                        $($inner.put(to);)?
                        $($($field.put(to);)*)?
                    })*
                }
            }

            fn read(from: &mut Decoder) -> Result<Self, Fault> {
                match from.u8()? {
                    $($number => {
                        $(let $inner = Encoded::read(from)?;)?
                        $($(let $field = Encoded::read(from)?;)*)?
                        Ok(Self::$variant $(($inner))? $({ $($field),* })?)
                    })*
                    _ => Err(from.damaged($unknown)),
                }
            }
        }
    )*};
}

/// Encodes an enum as the tag that has the name of the variant, followed by the variant's fields in
/// the listed order. The variants of an inner enum are listed under `in`, each with its tag.
///
/// Variants that have several forms are not listed. They have match arms under `put`, which write the
/// tag themselves, and their tags have arms under `read`. A missing variant or tag doesn't compile.
macro_rules! tagged {
    (
        $name:ident $(<$item:ident>)? by $tags:ident {
            $($variant:ident $(($inner:ident))? $({ $($field:ident),* })?,)*
        }
        $(in $family:ident($of:ident) {
            $($member_tag:ident => $member:ident $(($content:ident))? $({ $($part:ident),* })?,)*
        })*
        $(
            put($to:ident) { $($value:pat => $put:expr,)* }
            read($from:ident) { $($tag:pat => $read:expr,)* }
        )?
    ) => {
        impl$(<$item: Encoded>)? Encoded for $name$(<$item>)? {
            fn put(&self, to: &mut impl Put) {
                match self {
                    $(Self::$variant $(($inner))? $({ $($field),* })? => {
                        to.put_tag($tags::$variant);
                        $($inner.put(to);)?
                        $($($field.put(to);)*)?
                    })*
                    $($(Self::$family($of::$member $(($content))? $({ $($part),* })?) => {
                        to.put_tag($tags::$member_tag);
                        $($content.put(to);)?
                        $($($part.put(to);)*)?
                    })*)*
                    $($($value => {
                        let $to = to;
                        $put
                    })*)?
                }
            }

            fn read(from: &mut Decoder) -> Result<Self, Fault> {
                Ok(match $tags::read(from)? {
                    $($tags::$variant => {
                        $(let $inner = Encoded::read(from)?;)?
                        $($(let $field = Encoded::read(from)?;)*)?
                        Self::$variant $(($inner))? $({ $($field),* })?
                    })*
                    $($($tags::$member_tag => {
                        $(let $content = Encoded::read(from)?;)?
                        $($(let $part = Encoded::read(from)?;)*)?
                        Self::$family($of::$member $(($content))? $({ $($part),* })?)
                    })*)*
                    $($($tag => {
                        let $from = from;
                        $read
                    })*)?
                })
            }
        }
    };
}

pub(super) use {numbered, records, tagged};

/// Encodes each type with the named methods of [`Put`] and [`Decoder`].
macro_rules! primitives {
    ($($name:ty: $put:ident, $read:ident;)*) => {$(
        impl Encoded for $name {
            fn put(&self, to: &mut impl Put) {
                to.$put(*self);
            }

            fn read(from: &mut Decoder) -> Result<Self, Fault> {
                from.$read()
            }
        }
    )*};
}

primitives! {
    bool: put_bool, bool;
    u64: put_number, number;
    i64: put_signed, signed;
    EntryId: put_id, id;
}

records! {
    StreamNumber { 0 }
    BlockNumber { 0 }
}

impl Encoded for u32 {
    fn put(&self, to: &mut impl Put) {
        to.put_number(u64::from(*self));
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        from.u32()
    }
}

impl Encoded for Bytes {
    fn put(&self, to: &mut impl Put) {
        to.put_bytes(self);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        from.bytes()
    }
}

impl<T: Encoded> Encoded for Option<T> {
    fn put(&self, to: &mut impl Put) {
        to.put_option(self.as_ref(), |to, value| value.put(to));
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        from.option(T::read)
    }
}

impl<T: Encoded> Encoded for Vec<T> {
    fn put(&self, to: &mut impl Put) {
        to.put_list(self, |to, item| item.put(to));
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        from.list(T::read)
    }
}

impl<T: Encoded> Encoded for Box<T> {
    fn put(&self, to: &mut impl Put) {
        T::put(self, to);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        T::read(from).map(Box::new)
    }
}

impl<A: Encoded, B: Encoded> Encoded for (A, B) {
    fn put(&self, to: &mut impl Put) {
        self.0.put(to);
        self.1.put(to);
    }

    fn read(from: &mut Decoder) -> Result<Self, Fault> {
        Ok((A::read(from)?, B::read(from)?))
    }
}
