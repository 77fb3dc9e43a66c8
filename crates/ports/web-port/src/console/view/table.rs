//! Tables, and what their columns hold.

use maud::{Markup, html};

/// The header of a table column. The column's cells must carry the same CSS classes: `number` and
/// `wide`.
#[derive(Clone, Copy)]
pub(crate) struct Column {
    title: &'static str,
    is_number: bool,
    is_wide_only: bool,
}

impl Column {
    pub(crate) const fn text(title: &'static str) -> Self {
        Self { title, is_number: false, is_wide_only: false }
    }

    /// A column that is aligned to the right.
    pub(crate) const fn number(title: &'static str) -> Self {
        Self { is_number: true, ..Self::text(title) }
    }

    /// The column of a row's button.
    pub(crate) const fn action() -> Self {
        Self::number("Action")
    }

    /// Leaves the column out on phones.
    pub(crate) const fn wide(self) -> Self {
        Self { is_wide_only: true, ..self }
    }
}

/// Renders an HTML table. Each item of `rows` holds the cells of one row.
pub(crate) fn table(columns: &[Column], rows: impl IntoIterator<Item = Markup>) -> Markup {
    html! {
        table {
            thead {
                tr {
                    @for it in columns {
                        th.number[it.is_number].wide[it.is_wide_only] scope="col" { (it.title) }
                    }
                }
            }
            tbody {
                @for cells in rows { tr { (cells) } }
            }
        }
    }
}
