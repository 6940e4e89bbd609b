use super::*;
use crate::system::ServerNames;

fn names() -> NodeNames {
    NodeNames {
        servers: 3,
        added: 0,
        clients: vec!["ann".to_owned(), "bob".to_owned(), "load1".to_owned()],
        server_naming: ServerNames::default(),
        has_balancer: true,
        ..NodeNames::default()
    }
}

/// Formats a parsed selector, or each error as `start+length message`.
fn render<T: std::fmt::Display>(read: Result<T, Vec<ParseError>>) -> Result<String, Vec<String>> {
    read.map(|value| value.to_string()).map_err(|errors| {
        let text = |w: &ParseError| format!("{}+{} {}", w.start, w.length, w.message);
        errors.iter().map(text).collect()
    })
}

#[test]
fn selectors_round_trip() {
    for text in [
        "s1",
        "balancer",
        "ann",
        "leader",
        "follower",
        "followers",
        "servers",
        "clients",
        "all",
        "random(2)",
        "server-of(bob)",
        "s1,s2",
        "leader,s1,random(1)",
        "load1",
    ] {
        assert_eq!(render(nodes(text, &names())), Ok(text.to_owned()));
    }
    assert_eq!(
        render(nodes(" s1 , random( 2 ) ", &names())),
        Ok("s1,random(2)".into())
    );
}

#[test]
fn invalid_selectors_are_reported_with_their_span() {
    let errors_of = |text: &str| render(nodes(text, &names())).unwrap_err();
    assert_eq!(
        errors_of("s1, s9, zoe"),
        ["4+2 unknown server `s9`", "8+3 unknown node `zoe`"]
    );
    assert_eq!(errors_of("s1,"), ["3+1 a node is missing here"]);
    assert_eq!(errors_of("s1,s1"), ["3+2 `s1` is listed twice"]);
    assert_eq!(errors_of("s01"), ["0+3 unknown server `s01`"]);
    assert_eq!(errors_of("random(4)"), ["7+1 4 is out of range"]);
    assert_eq!(errors_of("random(0)"), ["7+1 0 is out of range"]);
    assert_eq!(errors_of("random(x"), ["0+8 missing `)`"]);
    assert_eq!(errors_of("random"), ["0+6 `random`: missing count"]);
    assert_eq!(errors_of("server-of(zoe)"), ["10+3 unknown client `zoe`"]);
    assert_eq!(
        errors_of("nearest(ann)"),
        ["0+12 unknown target `nearest(…)`"]
    );
    assert_eq!(
        errors_of("rest"),
        ["0+4 `rest` is valid only in a partition or a link"]
    );
    assert_eq!(errors_of("s1 -> s2"), ["0+8 expected a node"]);
}

#[test]
fn links_have_directions() {
    let read = |text: &str| {
        links(text, &names()).map(|links| {
            let texts: Vec<String> = links.iter().map(LinkSelector::to_string).collect();
            texts.join(" ")
        })
    };
    assert_eq!(read("s1->s2"), Ok("s1->s2".into()));
    assert_eq!(read("s1 <- leader"), Ok("leader->s1".into()));
    assert_eq!(read("ann <-> s1,s2"), Ok("ann->s1,s2 s1,s2->ann".into()));
    assert_eq!(read("s1 <-> rest"), Ok("s1->rest rest->s1".into()));
    assert_eq!(read("all <-> all"), Ok("all->all all->all".into()));
    let errors_of = |text: &str| render(links(text, &names()).map(|_| "")).unwrap_err();
    assert_eq!(
        errors_of("rest <-> rest"),
        ["0+13 both sides of the link are `rest`"]
    );
    assert_eq!(
        errors_of("s1,rest -> s2"),
        ["3+4 `rest` is valid only in a partition or a link"]
    );
    assert_eq!(errors_of("s1"), ["0+2 `s1` is not a link"]);
    assert_eq!(errors_of("s1 -> s9"), ["6+2 unknown server `s9`"]);
    assert_eq!(
        errors_of("s8 <-> s9"),
        ["0+2 unknown server `s8`", "7+2 unknown server `s9`"]
    );
    assert_eq!(
        errors_of("leader->leader"),
        ["0+14 a link from a node to itself"]
    );
    assert_eq!(errors_of("s1 -> "), ["5+1 a node is missing here"]);
    assert_eq!(errors_of("s1 -> s2 -> s3"), ["6+8 expected a node"]);
}

#[test]
fn groups_are_split_and_must_not_overlap() {
    let read = |text: &str| render(partition(text, &names()));
    for text in [
        "leader | rest",
        "s1,ann | s2,s3,bob",
        "s1 | s2 | s3",
        "s1 -> s2,s3",
        "leader -> rest",
        "follower | rest,clients",
    ] {
        assert_eq!(read(text), Ok(text.to_owned()));
    }
    let errors_of = |text: &str| read(text).unwrap_err();
    assert_eq!(
        errors_of("s1,s2 | s2"),
        ["8+2 `s2` is listed twice: the groups overlap"]
    );
    assert_eq!(
        errors_of("rest | rest"),
        ["7+4 `rest` is listed twice: the groups overlap"]
    );
    assert_eq!(
        errors_of("s1 | servers"),
        ["5+7 `s1` is listed twice: the groups overlap"]
    );
    assert_eq!(
        errors_of("clients | ann"),
        ["10+3 `ann` is listed twice: the groups overlap"]
    );
    assert_eq!(
        errors_of("s1"),
        ["0+2 a partition needs at least two groups"]
    );
    assert_eq!(errors_of("s1 |"), ["4+1 an empty group"]);
    assert_eq!(
        errors_of("| s1 | s9"),
        ["0+1 an empty group", "7+2 unknown server `s9`"]
    );
    assert_eq!(
        errors_of("s1 <-> s2"),
        ["0+9 a partition takes groups, not links"]
    );
}

#[test]
fn personal_names_parse_with_and_without_quotes() {
    let clients = [
        "José",
        "Ann Lee",
        "ann.lee",
        "O'Brien",
        "007",
        "a|b -> c",
        "Ann (home)",
    ];
    let names = NodeNames {
        servers: 3,
        added: 0,
        clients: clients.map(str::to_owned).to_vec(),
        server_naming: ServerNames::default(),
        has_balancer: true,
        ..NodeNames::default()
    };
    for (input, read) in [
        ("José", "José"),
        ("Jose\u{301}", "José"),
        ("server-of(Ann Lee)", "server-of(\"Ann Lee\")"),
        ("server-of('Ann Lee')", "server-of(\"Ann Lee\")"),
        ("server-of(\"a|b -> c\")", "server-of(\"a|b -> c\")"),
        ("O'Brien, 007,ann.lee", "\"O'Brien\",007,\"ann.lee\""),
        ("Ann (home)", "\"Ann (home)\""),
        ("@Ann Lee", "\"Ann Lee\""),
        ("\"leader\"", "leader"),
    ] {
        assert_eq!(render(nodes(input, &names)).as_deref(), Ok(read));
        assert_eq!(render(nodes(read, &names)).as_deref(), Ok(read));
    }
    let one = |text: &str| links(text, &names).map(|links| links[0].to_string());
    assert_eq!(one("ann.lee -> s1"), Ok("\"ann.lee\"->s1".into()));
    assert_eq!(one("\"a|b -> c\" ↔ s1"), Ok("\"a|b -> c\"->s1".into()));
    assert_eq!(one("s1 ← José"), Ok("José->s1".into()));
    let parted = |text: &str| render(partition(text, &names));
    assert_eq!(
        parted("Ann Lee | \"a|b -> c\",s1"),
        Ok("\"Ann Lee\" | \"a|b -> c\",s1".into())
    );
    assert_eq!(
        parted("\"Ann Lee\" | Ann Lee"),
        Err(vec![
            "12+7 `Ann Lee` is listed twice: the groups overlap".into()
        ])
    );
}

#[test]
fn capitalized_word_suggests_lowercase() {
    let help = |errors: Vec<ParseError>| errors[0].help.clone();
    let of_node = |text: &str| help(nodes(text, &names()).expect_err("unknown"));
    assert_eq!(of_node("S1"), "did you mean `s1`?");
    assert_eq!(of_node("Leader"), "did you mean `leader`?");
    let errors_of = partition("Halves", &names()).expect_err("unknown");
    assert_eq!(help(errors_of), "did you mean `halves`?");
}

#[test]
fn no_balancer_is_offered_where_there_is_none() {
    let plan =
        "version: 1\nsystem: etcd\ncluster: {servers: 3}\nfaults: [{at: 1s, kill: balanser}]\n";
    let message = crate::plan::parse("plan.yaml".as_ref(), plan)
        .expect_err("no such node")
        .to_string();
    assert!(
        message.contains("this plan has s1") && !message.contains("balancer"),
        "{message}"
    );
}
