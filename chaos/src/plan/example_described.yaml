# The additional keys of a plan for an external system. `paxosctl plan example` shows the common keys,
# for the built-in chat. Targets, links, partitions and times are the same here.
#
# Targets    s1, ann, load1, leader, follower, followers, servers, clients, all, random(2)
#            server-of(ann)     the server that last responded to this client
#            ahead()            the most up-to-date server; needs `position` in the system description
#            s1/redis           one process of a server that has several
# Values     any YAML or JSON: 5 is a number, "5" is a string, null means absent
version: 1                        # required
name: example-described
seed: 42
# project: deploy/kv.yaml         # relative paths start at the nearest directory above the plan that has this file
system: etcd                      # a built-in name, or a file relative to the plan: my-kv.yaml; or with overrides:
# system: {use: etcd, program: ./bin/etcd, arguments: "--snapshot-count 100", env: {GOGC: 50},
#          reads: serializable}   # `reads` is an option of the etcd client
# system: {use: my-kv.yaml, ok: {status: [200, 202]}, failed: {has: /error}}   # options of the HTTP client
# system: {maelstrom: "./my-node", latency: 10ms, spread: uniform, topology: line}   # a Maelstrom
#          node: see docs/reference/maelstrom.md; its servers are n0, n1, …; further optional keys:
#          first: n1, fast: true, log: [stderr, sent, received], max_txn_length: 4, max_writes_per_key: 16
workload: register                # or set, log, queue, counter, list-append, rw-register; default: the
                                  # system's first workload
claims: linearizable              # the model to check; or durable: no acknowledged write is lost; for
                                  # transactions, an isolation level such as serializable
cluster:
  servers: 3                      # each has its own address, directory and processes
  disk: plain                     # or breakable, which disk faults need; default: what the faults need
  # clocks: {s3: +1h}             # clock skew from the start
  # members: 1                    # only s1 starts; the others join through an action, such as do: {add: s2}
  # addresses: dynamic            # nodes find each other by name; default: if the faults need that
  # shortcuts: true               # the description may skip slow work, through {shortcuts}; default: false
  clients: {ann: any, bob: s3}    # join at the start, bob connected to s3; or [ann, bob]
traffic:                          # a client that acts without joining is also present from the start
  - {at: 1s, as: ann, write: {x: 1}}
  - {as: bob, read: x, sees: 1}   # without `at`: when the previous operation completes
  - {as: bob, cas: {x: [1, 2]}}   # compare-and-set from 1 to 2
  # - {as: bob, delete: y}        # a set has `remove: 5` instead
  - {as: ann, read: x, sees: 2}
  # a set      add: 5, read: all
  # a log      append: 5, read: all
  # a queue    enqueue: 5, dequeue: one
  #            with key: k0 beside it, the operation goes to one of several sets, logs or queues
  # a counter  add: 5, read: all
  # a mutex    acquire: x, release: x
  # a bank     transfer: {from: 0, to: 7, amount: 5}, read: all
  # unique-ids   generate: one
  # list-append  txn: [[r, x, null], [append, y, 4]]         # rw-register: [w, y, 4]
  # kafka      send: {k0: 7}, poll: {assign: [k0]}; in a load, consumers: subscribe, aborts: 10%
  # watch      send: {k0: 7}, send: {k0: null}, poll: {from: 1}; in a load, watches: 8, progress: true
  - {at: 2s, join: cy}
  - {at: 500ms, for: 11s, load: {clients: 8, rate: 200/s}}   # 10 keys, read, write and cas 2:2:1
  - at: 1s                        # without a rate, a load is closed-loop
    for: 10s
    load: {clients: 4, keys: {count: 100, zipf: 1.1},        # skewed towards the first keys; or keys: 100
           mix: {read: 50, write: 40, cas: 10}, bytes: 32..256}
faults:
  - {at: 2s, kill: leader, restart_after: 1s}
  - {when: {acked: 500}, for: 1s, pause: follower}           # instead of `at`: after 500 acknowledgements
  - {when: {leader_changed: 1}, for: 500ms, delay: {link: "servers <-> servers", by: 20ms}}
  # - {when: {after: f1, and: 200ms}, clock: {node: s2, jump: 1h}}      # after f1 heals; also {ready: s2}, {ready: all}
  # - {when: {prints: {s2: "installing snapshot"}}, kill: s2}
  # - {when: {syncs: {any: "*.wal"}, stage: before, from: 2s, until: 9s, nth: 3}, power_off: trigger()}   # on the server that syncs
  # - {when: {renames: {leader: "*.snap"}, probability: 20%}, times: 3, kill: trigger(), restart_after: 1s}
  #   also creates: {s2: "*.tmp"}, writes: {any: "*"}, removes: {follower: "*.wal"}, reaches: {any: an assertion},
  #   starts: a command of the description, ends: a command
  - {at: 6s, restart: {node: s2, program: etcd}}             # restart with another binary, such as ./etcd-3.5
  - {at: 8s, for: 1500ms, partition: "leader | rest"}
  # - {at: 9s, for: 1s, partition: {groups: "leader | rest", port: 2380}}   # peer traffic only; every network
  #                                 fault and `random` take a port, a range or a list: port: [2380, 7000..7010]
  # - {at: 9s, do: {promote: "ahead()"}}                     # an operator action of the system
  # - {at: 9s, do: {restore: servers}, restores: nightly}    # may undo the writes since the earlier `do` with this name
  # - {at: 9s, roll_back: s2, restart_after: 1s}             # resets its files to the start of the run
  # - {at: 9s, flip_byte: {node: s2, file: "*.wal"}}         # a disk fault limited to some files
  # - {at: 9s, for: 2s, fail_read: {node: s2, file: "*.db"}}            # reads fail with EIO
  # - {at: 9s, for: 2s, fail_write: {node: leader, probability: 10%}}   # writes fail with EIO
  # - {at: 9s, for: 5s, hang_disk: leader}                   # writes and syncs block, and the server keeps running
  # - {at: 9s, new_address: s2, restart_after: 1s}           # it restarts under another IP address
  # - {at: 9s, for: 2s, fail_lookup: s2}                     # other nodes cannot resolve its names
  # - {at: 9s, for: 2s, stale_lookup: s2}                    # they get its previous address
  # - {when: {response: {from: app, to: db, name: "COMMIT after *"}, nth: 2}, lose: call()}   # see docs/call-faults.md
  # - {when: {response: {to: db}}, for: 2s, hold: call()}    # a late response; or kill: caller(), pause: callee()
  # - {when: {request: {from: app}}, for: 3s, silence: call()}          # the connection is a black hole
  # - {when: {request: {to: api}}, respond: {call: call(), status: 504, execute: true}}   # one HTTP call gets an error
  # - {at: 9s, for: 2s, respond: {to: api, status: 429, headers: {Retry-After: 1}, body: busy, probability: 50%}}
  # - {at: 9s, for: 5s, monotonic_clock: {node: leader, rate: 0.5}}   # with --sim: its timeouts take twice as long
  # - {when: {calls: {any: "store.Write"}, site: any, nth: 3}, for: 300ms, stall: trigger()}   # with --sim: a failpoint
  # - {when: {reads_clock: leader, nth: 40, and: 300ms}, kill: trigger(), restart_after: 1s}   # a stall, and then a kill
# stalls: 200ms                   # with --sim: single threads of the servers stall, each time for up to this long
# events: {lost-quorum: {prints: "lost leader"}}   # named events, beside those of the system description
# require: [lost-quorum]          # a run without these events is inconclusive
# forbid: [panic]                 # named events, or panics and uncaught exceptions, that are violations
# release: current                # or previous, if the system description names that release
# fail_fast: true                 # end the run soon after a crash, or another violation that waiting cannot undo
# probe: false                    # no writes of paxosctl's own, which measure outages and test each server
# observe: [calls]                # report the calls between the hosts, as for a system with commands
# regression: {runs: 12, sim: true}   # how `run --regression` runs this plan; `paxosctl keep` writes it
# prepare_for: [remove]           # the servers get the `server_args` of these actions, even without such a fault
settle: 15s
expect:
  recovered_within: 5s
  # error_rate: 5%                # the share of operations that may still end in errors after the last recovery
  # growth: {memory: 100MiB, open_files: 20, threads: 10, disk: 1GiB, warm_up: 2s}   # for each server
  # stable_latency: {p50: 400ms, max: 600ms}   # for sets: time until an element is in every read
  # messages_per_op: 30           # for Maelstrom nodes: messages between servers
  # violated: [linearizable]      # an expected failure: the run passes if exactly these checks are violated
  # may_violate: [agreement]      # with `violated`: checks that may be violated too
  # anomalies: [G2-item]          # for transactions: exactly these anomalies must be found
