//! Draws one column of a table as bars, in SVG: a panel for each load, a bar for each system.

use std::fmt::Write;

use anyhow::Context;

use super::Table;

const PANELS_ACROSS: usize = 3;
const PANEL_WIDTH: usize = 300;
const MARGIN: usize = 20;
const TITLE_HEIGHT: usize = 44;
const HEADING_HEIGHT: usize = 24;
const ROW_HEIGHT: usize = 22;
const NAME_WIDTH: usize = 104;
/// The longest bar of a panel. It leaves room for its figure.
const BAR_WIDTH_MAX: f64 = 128.0;

/// Follows the reader's choice of light or dark pages.
const STYLE: &str = "text{font:13px system-ui,sans-serif;fill:#1f2328}\
    .title{font-size:15px;font-weight:600}.load{font-weight:600}\
    .page{fill:#fff}.other{fill:#afb8c1}.weir{fill:#0969da}\
    @media(prefers-color-scheme:dark){text{fill:#e6edf3}\
    .page{fill:#0d1117}.other{fill:#57606a}.weir{fill:#4493f8}}";

/// The bars of one load. Each panel has its own scale, since loads differ a hundredfold.
struct Panel<'a> {
    load: &'a str,
    bars: Vec<Bar<'a>>,
}

struct Bar<'a> {
    system: &'a str,
    /// The figure as the table prints it.
    text: &'a str,
    value: f64,
}

/// Draws `column` of a table that has the columns `load` and `system`.
///
/// # Errors
/// The table lacks a column, or a cell of `column` is no number.
pub fn svg(table: &Table, column: &str, title: &str) -> anyhow::Result<String> {
    let panels = panels(table, column)?;
    let mut body = String::new();
    let mut top = TITLE_HEIGHT;
    for row in panels.chunks(PANELS_ACROSS) {
        for (at, panel) in row.iter().enumerate() {
            draw(&mut body, panel, MARGIN + at * PANEL_WIDTH, top)?;
        }
        let bars_count = row.iter().map(|panel| panel.bars.len()).max().unwrap_or(0);
        top += HEADING_HEIGHT + bars_count * ROW_HEIGHT + MARGIN;
    }
    let width = MARGIN + PANELS_ACROSS * PANEL_WIDTH;
    Ok(format!(
        "<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 {width} {top}' width='{width}'>\n\
         <title>{title}</title>\n<style>{STYLE}</style>\n\
         <rect class='page' width='100%' height='100%' rx='6'/>\n\
         <text class='title' x='{MARGIN}' y='28'>{title}</text>\n{body}</svg>\n"
    ))
}

fn panels<'a>(table: &'a Table, column: &str) -> anyhow::Result<Vec<Panel<'a>>> {
    let position = |name: &str| {
        let at = table.columns.iter().position(|it| *it == name);
        at.with_context(|| format!("the table has no column {name}"))
    };
    let load_at = position("load")?;
    let system_at = position("system")?;
    let value_at = position(column)?;
    let mut panels = Vec::new();
    for rows in table.rows.chunk_by(|one, next| one[load_at] == next[load_at]) {
        let mut bars = Vec::new();
        for row in rows {
            let text = &row[value_at];
            let value = text.parse().with_context(|| format!("{column} is no number: {text}"))?;
            bars.push(Bar { system: &row[system_at], text, value });
        }
        panels.push(Panel { load: &rows[0][load_at], bars });
    }
    Ok(panels)
}

fn draw(out: &mut String, panel: &Panel<'_>, left: usize, top: usize) -> std::fmt::Result {
    let longest = panel.bars.iter().map(|bar| bar.value).fold(f64::MIN_POSITIVE, f64::max);
    writeln!(out, "<g transform='translate({left} {top})'>")?;
    writeln!(out, "<text class='load' y='15'>{}</text>", panel.load)?;
    for (at, Bar { system, text, value }) in panel.bars.iter().enumerate() {
        let y = HEADING_HEIGHT + at * ROW_HEIGHT;
        let baseline = y + 13;
        let width = BAR_WIDTH_MAX * value / longest;
        let figure_x = NAME_WIDTH as f64 + width + 6.0;
        let class = if *system == "weir" { "weir" } else { "other" };
        writeln!(
            out,
            "<text y='{baseline}'>{system}</text>\
             <rect class='{class}' x='{NAME_WIDTH}' y='{y}' width='{width:.1}' height='16' rx='2'/>\
             <text x='{figure_x:.1}' y='{baseline}'>{text}</text>"
        )?;
    }
    writeln!(out, "</g>")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn bars_are_scaled_to_the_longest_of_their_load() {
        let mut table = Table::new("t", &["load", "system", "per second"]);
        let rows = [["a", "redis", "50"], ["a", "weir", "200"], ["b", "weir", "3"]];
        table.rows = rows.iter().map(|row| row.map(str::to_owned).to_vec()).collect();
        let chart = svg(&table, "per second", "Rates").unwrap();
        let bars = chart.lines().filter(|line| line.contains("height='16'"));
        let widths: Vec<&str> =
            bars.filter_map(|bar| bar.split_once("width='")?.1.split('\'').next()).collect();
        assert_eq!(widths, ["32.0", "128.0", "128.0"]);
    }
}
