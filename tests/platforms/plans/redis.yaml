version: 1
system:
  name: redis
  servers:
    start: "redis-server --bind {ip} --protected-mode no --dir {dir} --appendonly yes --appendfsync always --replicaof {s1.ip} 6379"
    ready: {tcp: 6379}
  only:
    s1: {start: "redis-server --bind {ip} --protected-mode no --dir {dir} --appendonly yes --appendfsync always --repl-diskless-sync-delay 0"}
  clients: {speaks: redis, own: "{s1.ip}:6379"}
  workloads: [set]
cluster: {servers: 2}
traffic:
  - {at: 0s, for: 6s, load: {clients: 2, rate: 15/s, mix: {add: 1}}}
faults:
  - {at: 1s, for: 1s, partition: "s1 | s2"}
  - {at: 2s, for: 3500ms, clock: {node: s1, jump: +1d}}
  - {at: 3s, power_off: s1, restart_after: 500ms}
