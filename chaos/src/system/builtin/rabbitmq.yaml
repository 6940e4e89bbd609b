# RabbitMQ 3.10 or later, with a quorum queue replicated by Raft.
version: 1
name: rabbitmq
about: a message broker whose quorum queues are replicated by Raft

# Only root can run the `rabbitmq-server` wrapper in PATH.
needs:
  /usr/lib/rabbitmq/bin/rabbitmq-server: "sudo apt-get install -y rabbitmq-server"
  erl_call: "sudo apt-get install -y rabbitmq-server"

lists:
  members: {each: "cluster_formation.classic_config.nodes.{i} = rabbit@{name}", join: "\n"}

servers:
  files:
    plugins: "[].\n"
    rabbitmq.conf: |
      loopback_users = none
      cluster_partition_handling = pause_minority
      cluster_formation.peer_discovery_backend = classic_config
      {members}
  env:
    # Without a locale, Erlang takes names and arguments for Latin-1.
    LANG: C.UTF-8
    # A cookie file could be missing from a restored directory.
    ERL_AFLAGS: "-setcookie paxosctl"
    RABBITMQ_NODENAME: "rabbit@{name}"
    RABBITMQ_CONFIG_FILE: "{dir}/rabbitmq.conf"
    RABBITMQ_CONF_ENV_FILE: "{dir}/none"
    RABBITMQ_ENABLED_PLUGINS_FILE: "{dir}/plugins"
    RABBITMQ_MNESIA_BASE: "{dir}/data"
    RABBITMQ_LOG_BASE: "{dir}"
    RABBITMQ_LOGS: "-"
  start: /usr/lib/rabbitmq/bin/rabbitmq-server
  ready: {run: "paxosctl speak rabbitmq --ready {servers:5672}"}
  within: 180s

# Each client connects to its own server, and uses publisher confirms and manual acknowledgements.
clients: {speaks: rabbitmq, talk_to: own}
# Asks each server for the queue's leader.
leader:
  run: >
    sh -c 'erl_call -sname rabbit@{name} -c paxosctl -r -timeout 2 -a "ra_leaderboard lookup_leader [$1]" | grep -o "s[0-9][0-9]*"'
    {ip} "'%2F_paxosctl-queue'"

do:
  # Transfers the queue's leadership to the target.
  take-leadership:
    run: >
      sh -c 'erl_call -sname rabbit@{name} -c paxosctl -r -timeout 10 -a "ra transfer_leadership [$0, $0]" | grep -x ok'
      "{'%2F_paxosctl-queue', rabbit@{name}}"
    safe: follower

workloads: [queue]
# A message whose acknowledgement was lost is delivered again.
claims: at-least-once

# Reports count these events, and a plan can `require` them.
events:
  leader-elected: "detected a new leader"
  snapshot-saved: {creates: "snapshot.dat"}
