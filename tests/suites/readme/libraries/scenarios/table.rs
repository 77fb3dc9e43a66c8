//! Reads the files of the table, and makes a scenario of each combination of variants.

use super::LIBRARIES;
use crate::libraries::source;

#[derive(Clone, Default)]
pub(super) struct Scenario {
    pub(super) name: String,
    /// The libraries that differ on purpose.
    pub(super) exceptions: Vec<String>,
    pub(super) steps: Vec<String>,
}

/// With `WEIR_TEST_SCENARIO`, it keeps only the scenarios whose names contain that text.
pub(super) fn read(file: &str) -> Vec<Scenario> {
    let text = std::fs::read_to_string(source(&format!("scenarios/{file}.txt"))).unwrap();
    let wanted = std::env::var("WEIR_TEST_SCENARIO").unwrap_or_default();
    let all = text.split("\n== ").skip(1).flat_map(variants_of);
    all.filter(|it| it.name.contains(&wanted)).collect()
}

fn variants_of(text: &str) -> Vec<Scenario> {
    let mut lines = text.lines().filter(|line| !line.is_empty() && !line.starts_with('#'));
    let mut scenario = Scenario { name: lines.next().unwrap().to_owned(), ..Scenario::default() };
    let mut choices = Vec::new();
    for line in lines {
        match line.split_once(' ').unwrap() {
            ("each", choice) => choices.push(choice.split_once(' ').unwrap()),
            ("except", exception) => {
                let (library, _) = exception.split_once(": ").expect("an exception has a reason");
                assert!(LIBRARIES.contains(&library), "{line}");
                scenario.exceptions.push(library.to_owned());
            }
            _ => scenario.steps.push(line.to_owned()),
        }
    }
    choices.into_iter().fold(vec![scenario], |scenarios, (variable, values)| {
        let with_value = |value| scenarios.iter().map(move |it| it.with(variable, value));
        values.split(" | ").flat_map(with_value).collect()
    })
}

impl Scenario {
    fn with(&self, variable: &str, value: &str) -> Self {
        let steps = self.steps.iter().map(|step| step.replace(&format!("${variable}"), value));
        Self {
            name: format!("{} [{variable} {value}]", self.name),
            exceptions: self.exceptions.clone(),
            steps: steps.collect(),
        }
    }
}
