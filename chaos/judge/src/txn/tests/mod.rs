mod cases;
mod combinations;
mod database;
mod import;
mod levels;
mod reference;
mod visibility;

use super::{Expected, Judgement, Level, Model, judge, read};

fn check(text: &str, model: Model, expected: &Expected) -> Judgement {
    let history = read(text.as_bytes(), model, usize::MAX);
    judge(
        &history.unwrap_or_else(|error| panic!("{error:?} in\n{text}")),
        expected,
    )
}

fn expected(levels: &[&str]) -> Expected {
    let level = |name: &&str| Level::named(name).expect("a level");
    Expected {
        levels: levels.iter().map(level).collect(),
        ..Expected::default()
    }
}

fn names(result: &Judgement) -> Vec<String> {
    result.names.iter().map(|name| name.name()).collect()
}
