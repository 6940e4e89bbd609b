# A system description: how paxosctl runs your system, and how clients reach it. Every key is shown;
# those that most systems do not need are commented out.
#
# Commands are split into words as by a shell, but no shell runs them: for pipes, write sh -c '…'. They
# run in the node's data directory. A path that starts with ./ is relative to this file.
#
# {name} {i} {ip}            this node's name, number and address
# {dir} {here}               its data directory; the directory of this file
# {servers:7000}             all servers with this port: 10.77.0.1:7000,10.77.0.2:7000
# {others:7000} {s1.ip}      all other servers; the address of s1
# {server:7000}              in a client command: the server assigned to the client
# {secret:TOKEN}             the environment variable TOKEN, shown as ***
# {program:./kv}             marks the server's binary inside a wrapper command, for a plan's `program`
version: 1
name: kv
about: a key-value store of my own
# here: ../build              # base directory of relative paths
# needs: {jq: "sudo apt-get install -y jq"}    # programs, and the command that installs each

servers:
  # prepare: "./kv init --data {dir}/data"     # once, on an empty directory; or a list
  start: "./kv --id {i} --listen {ip}:7000 --peers {servers:7000} --data {dir}/data"
  # start: {kv: "./kv …", proxy: "./proxy …"}  # several processes: faults name them s1/kv
  # restart: "./kv --rejoin …"                 # replaces `start` on restarts
  # files: {kv.conf: "peers = {servers:7000}\n"}    # written before each start
  # files_once: {state.conf: "…"}              # written only before the first start
  # env: {LOG: debug, TOKEN: "{secret:TOKEN}"}
  # count: 6                                   # the default and minimum number of servers
  # shard_size: 2                              # consecutive servers form shards: see docs/topologies.md
  # tolerates: {per_shard: 1, total: 1}        # or a number: the failures that it survives; default: a minority
  # after: s1                                  # prepared and started when s1 is ready
  ready: {tcp: 7000}
  # ready: {http: {port: 8080, path: /health, contains: ok}}, {prints: "serving"} or {run: "./kv ping"}
  # within: 60s                                # startup timeout
  # stop: SIGINT                               # graceful stop signal; the default is SIGTERM

  # From a container image: `start` replaces the image's command. `start` and `ready` are optional.
  # image: redis:7                             # or ./redis.tar, ./layout, docker:NAME, podman:NAME
  # local_image: {names: ["redis:7"], build: "make image", fallback: registry}    # look in Docker and Podman first
  # volumes: [/data]                           # data directories, if the image declares none
  # mounts: {/etc/kv.conf: ./kv.conf, /scripts: "./scripts:ro"}
  # entrypoint: /usr/bin/kv                    # these three override the image's settings
  # workdir: /data
  # user: kv
  # ids: many                                  # if its processes switch to other user IDs
  # ready: {run: "exec kv ping"}               # with `exec`, a command runs in the image
  # health: {interval: 5s, timeout: 3s, start_period: 30s, start_interval: 1s, retries: 3}    # timing of that check
  # needs_operator: true                       # a fault may leave it out of service until an operator acts
  # may_exit: "lost its session"               # it exits by design after this message, and is then restarted
  # restart_policy: on-failure                 # or always, on-failure:3; restarts it at startup and after faults
  # stop_grace_period: 30s                     # a graceful stop ends in a kill after this time; default 10s
  # post_start: ["kv warm-up", {run: "kv init", user: root}]    # run in the image after each start
  # extra_hosts: {seed: 172.20.0.11}           # added to /etc/hosts
  # domainname: example.test                   # a node also resolves as HOSTNAME.example.test
  # networks: [back]                           # and each of its names as NAME.back
  # publish: ["7000"]                          # under `up`, on a free loopback port; "17000:7000" for a fixed one

# compose: docker-compose.yml                  # or a list of files; `servers` then names services: [kv1, kv2, kv3]
# profiles: [cluster]                          # the active Compose profiles
# without: [grafana]                           # Compose services to leave out
# images: {kv1: ./kv.tar}                      # images that replace those of Compose services
# only: {s2: {port: 7001}}                     # a server whose client port differs from the one in `clients`
# beside: {init: {image: kv, start: "kv found {servers:7000}", after: {s1: ready}, runs: once}}
# only: {s1: {hostname: kv1, names: [kv1.local], address: 172.20.0.11}}    # host name, aliases and address
# only: {s1: {service: kv1, extra_addresses: [172.21.0.11]}}    # its name in `ps`, and further addresses
# only: {s1: {start: "./kv --first …"}}        # per-server overrides
# lists: {peers: {each: "{name}={ip}:7000", join: ","}}     # then {peers} is s1=10.77.0.1:7000,…
# roles:                                       # servers of different kinds, on top of `servers`
#   meta: {count: 3, clients: false, start: "./kv-meta {meta:7001}", leader: {run: "./kv-meta leader {ip}"}}
#   data: {count: 6, shard_size: 3, after: meta, once_ready: "./kv form {shard} {shard:7000}"}
#   db: {use: postgres, count: 1}              # embeds another description; {db:5432} and {db.ip} name its servers
#   # in a plan that paxosctl wrote, the roles of an embedded description have part: {first: db}
# use: etcd                                    # start from another description, and merge these keys into it
# lists: {voters: {each: "{ip}", members: true}}            # without the other servers that are removed
# lists: {seeds: {each: "{ip}", of: data, per: shard}}      # the first server of each shard of `data`
# once_ready: "./kv create-table t"            # runs on s1, retried until it succeeds

# The client: your own program, which reads and writes JSON lines, or a built-in client such as etcd,
# redis, nats, postgres or http.
clients: {run: "./kv-client {server:7000} {servers:7000}"}
# clients: {speaks: http, port: 8080, read: "GET /{key}", write: "PUT /{key} {value}"}
# … with matchers for responses, if the status code is not enough: ok: {status: [200, 202]}, failed: {has: /error}
# clients: {speaks: command, read: "kvctl -a {server:7000} get {key}", write: "kvctl -a {server:7000} put {key} {value}", failed: {exit: 2}}
# clients: {speaks: postgres, user: app, password: example, database: shop, env: {PGAPPNAME: test}}
# clients: {speaks: etcd, tls: {ca: ca.pem, cert: client.pem, key: client.key, server_name: kv.local}}

# Your own scripts, in place of `clients` or beside them. Each key takes a command, a list, or a map by name.
# setup: "./create-schema.sh {s1.ip}"
# load:
#   order: {run: "./order.sh {servers:7000}", env: {SIZE: 3}, timeout: 10s}    # repeated, several at a time
#   bench: {run: "./bench --duration {seconds}", long: true, image: "bench:1"}  # runs until after the last heal
#   limits: {run: "./limits {seconds}", violates: [99]}                         # this exit code is a violation
# checks:                                      # commands whose failure is a violation
#   audit: {run: "./audit.sh", in: s1, retry: false}                   # after the recovery
#   unique: {run: "./unique.sh {s1.ip}", during: true, violates: [1]}  # also during the faults
# templates: {from: ./tests, name: basic, setup_complete: false}       # Antithesis test templates, in place of `load`

# leader: {run: "./kv leader {ip}:7000"}       # prints the leader's name, address or number
# position: {run: "./kv position {ip}:7000"}   # prints the replication position, as a number
# do: {promote: "./kv promote {ip}:7000"}      # operator actions; a plan writes do: {promote: s2}
# do:                                          # as maps, they run in the background; `explore` uses the safe ones
#   compact: {run: "./kv compact {ip}:7000", safe: any, role: data}    # or safe: leader, follower
#   rebalance: {run: "./kv rebalance {ip}:7000", retry: true, server_args: "--admin-api"}
#   remove: {run: "./kv remove {i} {others:7000}", membership: remove, safe: any}
#   add: {run: "./kv add {i} {others:7000}", membership: add, wipe: true, args: "--join", start_first: false,
#         may_abort: false}
# digest: {run: "./kv hash {ip}:7000", optional: false}    # prints the same on replicas that have converged

# sessions: client                             # for `claims: session`: a session survives reconnects
# crash: {servers: 3, may_lose: 2s}            # for `paxosctl crash`: the minimum cluster size, and the window
                                               # of acknowledged writes that a power loss may discard
# events: {restored: "installed a snapshot"}   # lines, file operations or assertions that reports count
# require: [restored]                          # without these events, a run or a search is inconclusive
# forbid: [panic]                              # named events, or panics and uncaught exceptions, that are violations
# previous: {program: ./kv-old, downgrade: true}    # or `image` and `env`; `explore` also upgrades from this release
# survives: [process, network, power, clock]   # for `paxosctl explore`: the faults under which the claims hold
# survives: {faults: [pause, network], spare: majority}    # … and only with one faulty server at a time

workloads: [register]                          # or set, log, queue, counter; the first is a plan's default
supports: {delete: true, remove: true, bytes: 64KiB}   # what `explore` and `crash` may ask of the client
claims: linearizable                           # or durable; or by workload: {register: linearizable, set: durable}
