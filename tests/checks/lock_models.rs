//! `check --model` of locks with fencing tokens.

use crate::support::Workdir;

/// Builds a sequential history. Each step is a process with the token that it acquired, or with `None` for a release.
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
    let workdir = Workdir::new();
    let big = 1 << 70;
    for (second, claim, code) in [
        (big + 1, "fenced", 0),
        (big + 1, "linearizable", 1),
        (big - 1, "fenced", 1),
    ] {
        workdir.write_file(
            "h.edn",
            &history(&[(0, Some(big)), (1, Some(second)), (0, None), (1, None)]),
        );
        let arguments = ["check", "-m", "fenced-mutex", "--claims", claim, "h.edn"];
        workdir.run(&arguments).expect_code(code);
    }
    let arguments = ["check", "-m", "set", "--claims", "fenced", "h.edn"];
    workdir.run(&arguments).expect_code(2);
}

#[apply(fast!)]
fn only_the_reentrant_fenced_model_checks_reentry_and_tokens() {
    let workdir = Workdir::new();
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
        workdir.write_file("h.edn", &history(&steps));
        workdir
            .run(&["check", "-m", model, "h.edn"])
            .expect_code(code);
    }
}

/// One process acts for two clients, which are named in the invocations, the completions or both.
#[apply(fast!)]
fn each_operation_has_its_own_holder() {
    let workdir = Workdir::new();
    for named_in in [[true, true], [true, false], [false, true]] {
        let operation = |&(function, client, token): &(&str, &str, u8)| {
            let [invocation, completion] = named_in.map(|is_named| match is_named {
                true => format!(":client {client}"),
                false => String::new(),
            });
            format!(
                "{{:process 0, :type :invoke, :f :{function}, :value {{{invocation}}}}}\n\
                 {{:process 0, :type :ok, :f :{function}, :value {{{completion} :token {token}}}}}\n"
            )
        };
        let (acquire, release) = ("acquire", "release");
        let in_turn = [(acquire, "a", 1), (release, "a", 0), (acquire, "b", 2)];
        let by_another = [(acquire, "a", 1), (release, "b", 0), (acquire, "b", 2)];
        let shared_token = [(acquire, "a", 1), (acquire, "b", 1), (acquire, "a", 2)];
        let reentry = [(acquire, "a", 1), (acquire, "a", 1), (acquire, "a", 2)];
        for (steps, model, claim, code) in [
            (in_turn, "owner-mutex", "linearizable", 0),
            (by_another, "owner-mutex", "linearizable", 1),
            (shared_token, "reentrant-fenced-mutex", "linearizable", 1),
            (shared_token, "fenced-mutex", "fenced", 1),
            (reentry, "fenced-mutex", "fenced", 0),
        ] {
            workdir.write_file("h.edn", &steps.iter().map(operation).collect::<String>());
            let arguments = ["check", "-m", model, "--claims", claim, "h.edn"];
            workdir.run(&arguments).expect_code(code);
        }
    }
}
