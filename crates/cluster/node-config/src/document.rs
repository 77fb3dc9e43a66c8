//! A TOML file, read key by key: every error names the file, line and key, and what is allowed.
//! Environment variables take precedence over the file, and the file over the table's defaults.
//! Never knows what the keys mean.

use std::fmt;
use std::path::{Path, PathBuf};

use toml::Spanned;
use toml::de::{DeTable, DeValue};

use super::keys::{Allowed, Fallback, FileSpec, KeySpec, SectionSpec, home};

/// The most characters that an error shows of its location, and of its message.
const SHOWN_CHARS_MAX: usize = 1024;
/// An unknown name longer than this gets no "did you mean" suggestion. Comparing names has quadratic cost, and
/// no known name is this long.
const COMPARED_BYTES_MAX: usize = 64;

/// Why a configuration is refused: one line that says what to do.
#[derive(Clone, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{place}: {text}")]
pub struct ConfigError {
    place: String,
    text: String,
}

impl ConfigError {
    pub(super) fn new(place: impl fmt::Display, text: impl Into<String>) -> Self {
        Self { place: one_line(&place.to_string()), text: one_line(&text.into()) }
    }
}

/// Replaces control characters with spaces and truncates `text` to `SHOWN_CHARS_MAX` characters. Errors quote
/// keys, values and variables, which may contain anything.
fn one_line(text: &str) -> String {
    let shown = text.chars().take(SHOWN_CHARS_MAX);
    shown.map(|char| if char.is_control() { ' ' } else { char }).collect()
}

/// Environment variables: names and values.
pub type Environment = [(String, String)];

/// A parsed file.
pub(super) struct Document<'a> {
    path: &'a Path,
    text: &'a str,
    table: DeTable<'a>,
    file: &'static FileSpec,
    environment: &'a Environment,
}

/// The value of a key, and where it was found.
pub(super) struct Found {
    scalar: Scalar,
    place: String,
    allowed: Allowed,
}

enum Scalar {
    Text(String),
    Number(u64),
    Flag(bool),
    List(Vec<Scalar>),
    Other,
}

/// A section of a file, in which every key is known.
pub(super) struct Section<'a> {
    document: &'a Document<'a>,
    spec: &'static SectionSpec,
    table: Option<&'a DeTable<'a>>,
    line: usize,
}

impl<'a> Document<'a> {
    /// Parses the text of `path`. It may only have the sections of `file`.
    pub(super) fn parse(
        path: &'a Path,
        text: &'a str,
        file: &'static FileSpec,
        environment: &'a Environment,
    ) -> Result<Self, ConfigError> {
        let table = DeTable::parse(text).map_err(|error| {
            let line = line_of(text, error.span().map_or(0, |span| span.start));
            let message = error.message().replace('\n', ", ");
            ConfigError::new(format!("{}:{line}", path.display()), message)
        })?;
        let document = Self { path, text, table: table.into_inner(), file, environment };
        let sections: Vec<&str> = file.sections.iter().map(|section| section.name).collect();
        for (key, value) in &document.table {
            document.check_known(key, "", &sections, value.get_ref().type_str())?;
        }
        Ok(document)
    }

    /// The `[name]` table of a section, empty where the file has none. An unknown key is an error.
    pub(super) fn section(
        &'a self,
        spec: &'static SectionSpec,
    ) -> Result<Section<'a>, ConfigError> {
        let name = spec.name;
        let found = self.table.get(name);
        let table = match found.map(|value| (value, value.get_ref())) {
            None => None,
            Some((_, DeValue::Table(table))) => Some(table),
            Some((value, _)) => {
                let place = self.place(value.span().start);
                return Err(ConfigError::new(place, format!("{name}: write it as [{name}]")));
            }
        };
        let line = found.map_or(1, |value| line_of(self.text, value.span().start));
        self.section_of(spec, table, line)
    }

    /// The `[[name]]` tables of a list, in order.
    pub(super) fn sections(
        &'a self,
        spec: &'static SectionSpec,
    ) -> Result<Vec<Section<'a>>, ConfigError> {
        let name = spec.name;
        let Some(value) = self.table.get(name) else { return Ok(Vec::new()) };
        let wrong = |at: usize| {
            ConfigError::new(self.place(at), format!("{name}: write each as [[{name}]]"))
        };
        let array = value.get_ref().as_array().ok_or_else(|| wrong(value.span().start))?;
        let mut sections = Vec::new();
        for item in array.iter() {
            let at = item.span().start;
            let table = item.get_ref().as_table().ok_or_else(|| wrong(at))?;
            let line = line_of(self.text, at);
            sections.push(self.section_of(spec, Some(table), line)?);
        }
        Ok(sections)
    }

    /// An error about the file as a whole.
    pub(super) fn error(&self, text: impl Into<String>) -> ConfigError {
        ConfigError::new(self.path.display(), text)
    }

    fn section_of(
        &'a self,
        spec: &'static SectionSpec,
        table: Option<&'a DeTable<'a>>,
        line: usize,
    ) -> Result<Section<'a>, ConfigError> {
        let known: Vec<&str> = spec.keys.iter().map(|key| key.name).collect();
        for (key, value) in table.into_iter().flatten() {
            self.check_known(key, spec.name, &known, value.get_ref().type_str())?;
        }
        Ok(Section { document: self, spec, table, line })
    }

    fn check_known(
        &self,
        key: &Spanned<std::borrow::Cow<'_, str>>,
        section: &str,
        known: &[&str],
        kind: &str,
    ) -> Result<(), ConfigError> {
        if known.contains(&key.get_ref().as_ref()) {
            return Ok(());
        }
        let is_section = section.is_empty() && (kind == "table" || kind == "array");
        let what = match section {
            "" if is_section => "unknown section",
            "" => "unknown key outside of any section",
            _ => "unknown key",
        };
        let instead = home(key.get_ref(), is_section, self.file)
            .unwrap_or_else(|| nearest(key.get_ref(), known));
        let text = format!("{}: {what}; {instead}", dotted(section, key.get_ref()));
        Err(ConfigError::new(self.place(key.span().start), text))
    }

    fn place(&self, at: usize) -> String {
        format!("{}:{}", self.path.display(), line_of(self.text, at))
    }
}

impl Section<'_> {
    /// The value of a key: from the environment, the file, or the table's default. An error where
    /// the key is required and absent.
    pub(super) fn get(&self, key: &str) -> Result<Found, ConfigError> {
        if let Some(found) = self.given(key) {
            return Ok(found);
        }
        let spec = self.key(key);
        let scalar = match spec.fallback {
            Fallback::Default(text) => Scalar::Text(text.to_owned()),
            Fallback::DefaultNumber(number) => Scalar::Number(number),
            Fallback::Required | Fallback::Computed(_) => return Err(self.missing(key)),
        };
        let place = format!("default of {}", dotted(self.spec.name, key));
        Ok(Found { scalar, place, allowed: spec.allowed })
    }

    /// The value of a key from the environment, or else from the file. `None` if neither sets it.
    pub(super) fn given(&self, key: &str) -> Option<Found> {
        let allowed = self.key(key).allowed;
        if let Some((scalar, place)) = self.overridden(key) {
            return Some(Found { scalar, place, allowed });
        }
        let value = self.table?.get(key)?;
        let place = self.document.place(value.span().start);
        let place = format!("{place}: {}", dotted(self.spec.name, key));
        Some(Found { scalar: scalar(value.get_ref()), place, allowed })
    }

    fn key(&self, name: &str) -> &'static KeySpec {
        self.spec.key(name).expect("the parser reads keys of the table")
    }

    fn missing(&self, key: &str) -> ConfigError {
        let place = format!("{}:{}", self.document.path.display(), self.line);
        ConfigError::new(place, format!("{}: is missing", dotted(self.spec.name, key)))
    }

    fn overridden(&self, key: &str) -> Option<(Scalar, String)> {
        if self.spec.is_list {
            return None;
        }
        let name = variable(self.spec.name, key);
        let (_, value) = self.document.environment.iter().find(|(found, _)| *found == name)?;
        Some((Scalar::Text(value.clone()), name))
    }
}

impl Found {
    /// An error that refuses this value. It names where the value was set; `allowed` says what is valid.
    pub(super) fn refuse(&self, allowed: impl Into<String>) -> ConfigError {
        ConfigError::new(&self.place, allowed)
    }

    pub(super) fn text(&self) -> Result<String, ConfigError> {
        match &self.scalar {
            Scalar::Text(text) => Ok(text.clone()),
            _ => Err(self.refuse("must be a text in quotes")),
        }
    }

    /// A whole number within the bounds of its key.
    pub(super) fn number(&self) -> Result<u64, ConfigError> {
        let (min, max) = self.allowed.bounds();
        let number = self.scalar.number().filter(|number| (min..=max).contains(number));
        number.ok_or_else(|| self.refuse(format!("must be a whole number from {min} to {max}")))
    }

    pub(super) fn flag(&self) -> Result<bool, ConfigError> {
        match &self.scalar {
            Scalar::Flag(flag) => Ok(*flag),
            Scalar::Text(text) if text == "true" => Ok(true),
            Scalar::Text(text) if text == "false" => Ok(false),
            _ => Err(self.refuse("must be true or false")),
        }
    }

    /// A size in bytes within the bounds of its key, given as a number or as text such as `64MiB`.
    pub(super) fn bytes(&self) -> Result<u64, ConfigError> {
        let (min, max) = self.allowed.bounds();
        let size = match &self.scalar {
            Scalar::Text(text) => crate::units::size(text),
            scalar => scalar.number(),
        };
        let shown = |bytes: u64| bytesize::ByteSize::b(bytes).display().iec().to_string();
        size.filter(|size| (min..=max).contains(size)).ok_or_else(|| {
            let min = shown(min);
            let max = shown(max);
            self.refuse(format!("must be a size such as \"64MiB\", from {min} to {max}"))
        })
    }

    /// Two whole numbers within the bounds of their key, the first below the second.
    pub(super) fn pair(&self) -> Result<(u64, u64), ConfigError> {
        let (min, max) = self.allowed.bounds();
        let numbers: Option<Vec<u64>> = match &self.scalar {
            Scalar::List(list) => list.iter().map(Scalar::number).collect(),
            Scalar::Text(text) => {
                let inner = text.trim().trim_start_matches('[').trim_end_matches(']');
                inner.split(',').map(|part| part.trim().parse().ok()).collect()
            }
            _ => None,
        };
        match numbers.as_deref() {
            Some(&[low, high]) if min <= low && low < high && high <= max => Ok((low, high)),
            _ => Err(self.refuse(format!(
                "must be two whole numbers [low, high] from {min} to {max}, the first below the second"
            ))),
        }
    }

    /// A list of names. A single text may hold several, separated by commas.
    pub(super) fn names(&self) -> Result<Vec<String>, ConfigError> {
        let name = |text: &str| {
            let is_word = !text.is_empty() && !text.contains(char::is_whitespace);
            is_word.then(|| text.to_owned())
        };
        let listed = |item: &Scalar| if let Scalar::Text(text) = item { name(text) } else { None };
        let names = match &self.scalar {
            Scalar::List(list) => list.iter().map(listed).collect(),
            Scalar::Text(text) => {
                let parts = text.trim_matches(['[', ']', ' ']).split_terminator(',');
                parts.map(|part| name(part.trim_matches(['"', '\'', ' ']))).collect()
            }
            Scalar::Number(_) | Scalar::Flag(_) | Scalar::Other => None,
        };
        names.ok_or_else(|| self.refuse(r#"must be names without spaces, such as ["a", "b"]"#))
    }

    /// This value as one of the words that its key allows. Any other value is an error that lists them.
    pub(super) fn choice(&self) -> Result<&'static str, ConfigError> {
        let words = if let Allowed::Choice(words) = self.allowed { words } else { &[] };
        let found = self.text().ok();
        words.iter().find(|word| found.as_deref() == Some(**word)).copied().ok_or_else(|| {
            let quoted: Vec<_> = words.iter().map(|word| format!("\"{word}\"")).collect();
            self.refuse(format!("must be {}", quoted.join(" or ")))
        })
    }

    /// A path. A relative one starts at `base`.
    pub(super) fn path(&self, base: &Path) -> Result<PathBuf, ConfigError> {
        let text = self.text()?;
        if text.is_empty() { Err(self.refuse("must name a path")) } else { Ok(base.join(text)) }
    }
}

impl Scalar {
    fn number(&self) -> Option<u64> {
        match self {
            Self::Number(number) => Some(*number),
            Self::Text(text) => text.parse().ok(),
            _ => None,
        }
    }
}

fn scalar(value: &DeValue<'_>) -> Scalar {
    match value {
        DeValue::String(text) => Scalar::Text(text.to_string()),
        DeValue::Boolean(flag) => Scalar::Flag(*flag),
        DeValue::Integer(number) => {
            u64::from_str_radix(&number.as_str().replace('_', ""), number.radix())
                .map_or(Scalar::Other, Scalar::Number)
        }
        DeValue::Array(list) => {
            Scalar::List(list.iter().map(|item| scalar(item.get_ref())).collect())
        }
        _ => Scalar::Other,
    }
}

/// The environment variable of `section.key`.
pub(super) fn variable(section: &str, key: &str) -> String {
    format!("WEIR_{}__{}", section.to_uppercase(), key.to_uppercase())
}

/// A hint for an unknown `key`. Suggests the most similar word in `known`, or lists all known words if none is
/// similar.
pub(super) fn nearest(key: &str, known: &[&str]) -> String {
    let best = known
        .iter()
        .filter(|_| key.len() <= COMPARED_BYTES_MAX)
        .map(|word| (strsim::damerau_levenshtein(key, word), *word))
        .min()
        .filter(|(distance, word)| *distance <= word.len().max(key.len()) / 2);
    match best {
        Some((_, word)) => format!("did you mean `{word}`?"),
        None => format!("known here: {}", known.join(", ")),
    }
}

fn dotted(section: &str, key: &str) -> String {
    if section.is_empty() { key.to_owned() } else { format!("{section}.{key}") }
}

fn line_of(text: &str, at: usize) -> usize {
    text.bytes().take(at).filter(|byte| *byte == b'\n').count() + 1
}
