//! The levels of PRIORITYBY.

/// How urgent a job is, from 1 to 5. A group delivers the jobs of a higher level first.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Level(u8);

impl Level {
    /// All levels, in the order in which they are served.
    pub const ALL: [Self; 5] = [Self(5), Self(4), Self(3), Self(2), Self(1)];

    /// The level of an entry whose field is missing, empty or invalid.
    pub const DEFAULT: Self = Self(3);

    /// The level of an entry with this value in the field of PRIORITYBY; `None` if the value is invalid.
    pub fn of(value: Option<&[u8]>) -> Option<Self> {
        match value.unwrap_or_default() {
            [] => Some(Self::DEFAULT),
            [digit @ b'1'..=b'5'] => Some(Self(digit - b'0')),
            _ => None,
        }
    }

    pub fn number(self) -> u8 {
        self.0
    }

    /// The index of the level in [`Level::ALL`].
    pub(crate) fn rank(self) -> usize {
        Self::ALL.len() - usize::from(self.0)
    }
}
