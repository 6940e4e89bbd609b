//! `check --model` of locks with fencing tokens.

use crate::support::Place;

/// Operations that do not overlap: a process with the token that it acquired, or without one to release.
fn history(steps: &[(u8, Option<u128>)]) -> String {
    let lines = steps.iter().map(|(process, token)| {
        let function = if token.is_some() {
            "acquire"
        } else {
            "release"
        };
        let token = token.map_or("nil".to_owned(), |token| token.to_string());
        format!(
            "{{:process {process}, :type :invoke, :f :{function}}}\n\
             {{:process {process}, :type :ok, :f :{function}, :value {token}}}\n"
        )
    });
    lines.collect()
}

#[apply(fast!)]
fn the_claim_fenced_allows_two_holders_and_no_lower_token() {
    let place = Place::new();
    let big = 1 << 70;
    for (second, claim, code) in [
        (big + 1, "fenced", 0),
        (big + 1, "linearizable", 1),
        (big - 1, "fenced", 1),
    ] {
        place.file(
            "h.edn",
            &history(&[(0, Some(big)), (1, Some(second)), (0, None), (1, None)]),
        );
        let arguments = ["check", "-m", "fenced-mutex", "--claims", claim, "h.edn"];
        place.run(&arguments).expect_code(code);
    }
    let arguments = ["check", "-m", "set", "--claims", "fenced", "h.edn"];
    place.run(&arguments).expect_code(2);
}

#[apply(fast!)]
fn only_the_reentrant_fenced_model_checks_reentry_and_tokens() {
    let place = Place::new();
    for (next, model, code) in [
        (9, "reentrant-fenced-mutex", 0),
        (2, "reentrant-fenced-mutex", 1),
        (9, "fenced-mutex", 1),
        (2, "reentrant-mutex", 0),
    ] {
        let steps = [
            (0, Some(4)),
            (0, Some(4)),
            (0, None),
            (0, None),
            (1, Some(next)),
        ];
        place.file("h.edn", &history(&steps));
        place
            .run(&["check", "-m", model, "h.edn"])
            .expect_code(code);
    }
}
