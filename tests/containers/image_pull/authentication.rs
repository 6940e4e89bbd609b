//! Challenges, redirects to other registries, and the places where logins are stored.

use super::*;

/// Requires a token for `scope`, which is issued for the `login` header. The challenge follows a `Basic` one.
fn guard(registry: &Registry, scope: &str, login: String, redirect: Option<String>) {
    let host = registry.host.clone();
    let challenge =
        format!(r#"Basic realm="x", Bearer realm="http://{host}/token",scope="{scope}""#);
    let query = format!("/token?scope={}", scope.replace(' ', "&scope="));
    let query = query.replace(':', "%3A");
    registry.intercept(move |request, reply| {
        let authorization = request.header("authorization");
        if request.path == query && authorization == login {
            Reply::new(200, json!({"token": host}).to_string())
        } else if authorization != format!("Bearer {host}") {
            Reply::new(401, "").header("WWW-Authenticate", &challenge)
        } else if let Some(other) = &redirect {
            Reply::new(307, "").header("Location", &format!("http://{other}{}", request.path))
        } else {
            reply
        }
    });
}

#[apply(fast!)]
fn a_second_registry_gets_its_own_token_and_only_its_own_login() {
    let (first, second) = (Fixture::new(), Fixture::new());
    let (host, other) = (&first.registry.host, &second.registry.host);
    let login = format!("Basic {LOGIN}");
    guard(
        &first.registry,
        "repository:a:pull",
        login,
        Some(other.clone()),
    );
    let scopes = "repository:b:pull repository:c:pull";
    guard(&second.registry, scopes, String::new(), None);
    first.log_in(json!({"auths": {host: {"auth": LOGIN}}}));
    first.user.pull(&first.name);

    guard(&second.registry, scopes, "Basic Ym9iOng=".into(), None);
    let hint = format!("`docker login {other}`");
    first.user.assert_pull_fails(&first.name, &hint);
    first.log_in(json!({"auths": {host: {"auth": LOGIN}, other: {"auth": "Ym9iOng="}}}));
    first.user.pull(&first.name);

    for request in second.registry.requests_matching("") {
        let sent = request.header("authorization");
        let is_foreign = sent.contains(LOGIN) || sent == format!("Bearer {host}");
        assert!(!is_foreign, "{request:?}");
    }
}

#[apply(fast!)]
fn logins_are_found_where_docker_and_podman_keep_them() {
    for (place, suffix) in [
        (".docker/config.json", "/team"),
        (".docker/config.json", "/v2/"),
        ("run/containers/auth.json", "/team/kv"),
        (".config/containers/auth.json", ""),
        ("named.json", ""),
        (".dockercfg", ""),
        ("DOCKER_AUTH_CONFIG", ""),
    ] {
        let fixture = Fixture::new();
        fixture.require_tokens(|authorization, _| authorization.ends_with(LOGIN));
        let (user, host) = (&fixture.user, &fixture.registry.host);
        let auths = json!({
            format!("{host}{suffix}"): {"auth": LOGIN},
            format!("{host}/tea"): {"auth": "YW5uOng="},
        });
        let settings = match place {
            ".dockercfg" => auths.to_string(),
            _ => json!({"auths": auths}).to_string(),
        };
        // Neither an empty nor a broken file hides a later one.
        user.workdir.write_file(".docker/config.json", "");
        user.workdir.write_file("named.json", "{");
        let mut pull = user.command(&["pull", &fixture.name]);
        pull.env("REGISTRY_AUTH_FILE", user.path("named.json"));
        match place {
            "DOCKER_AUTH_CONFIG" => _ = pull.env(place, settings),
            _ => _ = user.workdir.write_file(place, &settings),
        }
        let output = wait_for_exit(pull.spawn().unwrap());
        assert_eq!(output.code(), 0, "{place} {suffix}: {output:?}");
    }
}
