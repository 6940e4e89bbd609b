//! The keys of descriptions.

keys! {
    /// A file that describes a system, or `system` in a plan.
    RawDescription, "a description", free: true, {
        version: "version", name: "name", about: "about", here: "here", needs: "needs",
        servers: "servers", only: "only", lists: "lists", once_ready: "once_ready",
        leader: "leader", position: "position", steps: "do", clients: "clients",
        workloads: "workloads", claims: "claims", crash: "crash", sessions: "sessions",
        compose: "compose", profiles: "profiles", without: "without", images: "images",
        sidecars: "beside", survives: "survives", supports: "supports", roles: "roles", digest: "digest",
        events: "events", require: "require", forbid: "forbid", previous: "previous",
        setup: "setup", load: "load", checks: "checks", templates: "templates",
    }
}

keys! {
    /// The launch settings of a server: shared in `servers`, or overridden for one server.
    RawOverrides, "an entry of `only`", free: false, {
        start: "start", restart: "restart", prepare: "prepare", files: "files",
        files_once: "files_once", env: "env", after: "after", ready: "ready", stop: "stop",
        image: "image", entrypoint: "entrypoint", volumes: "volumes", mounts: "mounts",
        user: "user", workdir: "workdir", ids: "ids", hostname: "hostname", names: "names",
        address: "address", extra_addresses: "extra_addresses", extra_hosts: "extra_hosts",
        domainname: "domainname", networks: "networks", publish: "publish", service: "service",
        restart_policy: "restart_policy", health: "health", post_start: "post_start",
        port: "port", local_image: "local_image", needs_operator: "needs_operator", may_exit: "may_exit",
        stop_grace_period: "stop_grace_period",
    }
}

keys! {
    RawAction, "an operator action", free: false, {
        run: "run", safe: "safe", role: "role", retry: "retry", server_args: "server_args",
        membership: "membership", wipe: "wipe", args: "args", start_first: "start_first", may_abort: "may_abort",
    }
}

keys! {
    RawDigest, "`digest`", free: false, { run: "run", optional: "optional" }
}

keys! {
    RawHttp, "`http`", free: false, { port: "port", path: "path", contains: "contains" }
}

keys! {
    RawList, "an entry of `lists`", free: false, { each: "each", join: "join", of: "of", per: "per", members: "members" }
}

keys! {
    /// Settings for crash testing.
    RawCrash, "`crash`", free: false, { servers: "servers", may_lose: "may_lose" }
}

keys! {
    /// Settings for programs written for Maelstrom.
    RawMaelstrom, "`system`", free: false, {
        maelstrom: "maelstrom", latency: "latency", spread: "spread", topology: "topology",
        consistency: "consistency", first: "first", max_txn_length: "max_txn_length",
        max_writes_per_key: "max_writes_per_key", log: "log", fast: "fast",
    }
}

keys! {
    /// A matcher for HTTP responses.
    RawAnswer, "an answer", free: false, { status: "status", has: "has", contains: "contains", exit: "exit" }
}

keys! {
    RawPrevious, "`previous`", free: false, { program: "program", image: "image", env: "env", role: "role", downgrade: "downgrade" }
}
