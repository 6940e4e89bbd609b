# Every setting whose stored form differs from its type. settings.json is this plan as release 819984cc saves it.
version: 1
system:
  name: store
  here: /store
  lists: {own: {each: "{name}", of: shard}, shards: {each: "{ip}", of: data, per: shard}}
  servers:
    image: store
    env: {A: shared}
    mounts: {/conf: "./conf:ro", /mem: ":tmpfs", /motd: ":text:hello:ro", /backups: "backups:shared"}
    restart_policy: on-failure:3
    health: {interval: 5s, retries: 4}
    post_start: [{run: "init {ip}", user: root, env: {B: c}}]
    extra_hosts: {seed: 172.29.0.11}
    domainname: example.test
    networks: back
    publish: ["7000"]
  roles:
    config: {count: 3, clients: false, port: 7001, leader: {run: "who {ip}"}}
    data: {count: 6, shard_size: 3, within: 90s, env: {A: data}, leader: {run: "who {ip} {key}"}}
  only: {s1: {service: first, extra_addresses: [172.29.0.12], env: {}}, s2: {env: {}}}
  beside: {proxy: {image: proxy, local_image: {names: [proxy]}, runs: always}}
  leader: {run: "who {ip} {key}"}
  clients: {run: "client {servers:7000}", user: ann, password: "p{w}", env: {C: d}, tls: {ca: ca.pem}}
  workloads: [kafka]
  survives: {faults: [process, clock], spare: majority}
traffic:
  - {at: 0s, for: 60s, load: {clients: 2, mix: {send: 1, txn: 1}, consumers: subscribe, aborts: 0%}}
  - {at: 0s, for: 60s, load: {clients: 2, mix: {txn: 1}, aborts: 12.5%}}
faults:
  - {at: 1s, for: 1s, pause: "leader of data.2,s1"}
  - {at: 3s, for: 1s, partition: "leader(k3) | random(1) of config"}
  - {when: {acked: 10}, for: 1s, pause: config}
  - {when: {leader_changed: 1, from: f1}, times: 1, for: 1s, pause: s2}
  - {when: {ready: s2, from: 2s}, for: 1s, pause: s3}
  - {when: {after: f1}, for: 1s, pause: s4}
  - {when: {prints: {leader: elected}}, for: 1s, pause: s5}
  - {when: {prints: {follower: "a \"b\""}}, for: 1s, partition: "trigger() | rest"}
  - {when: {syncs: {any: "wal/*"}, stage: before, nth: 3, probability: 20%}, restart_after: 1s, kill: "trigger()"}
  - {when: {renames: {s6: x}}, for: 1s, pause: s6}
  - {at: 20s, for: 10s, random: {every: 2s, pick: [delay], port: [2380, 7000..7010]}}
  - {at: 40s, for: 10s, random: {every: 2s, pick: [drop]}}
