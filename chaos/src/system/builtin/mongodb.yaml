# MongoDB 5.0 or later, as one replica set. The client uses the official Python driver;
# `paxosctl system show mongodb_client.py` prints it.
version: 1
name: mongodb
about: a document database, as one replica set

needs:
  mongod: &install 'micromamba create -y -p ~/mongo -c conda-forge mongodb pymongo && PATH=~/mongo/bin:$PATH'
  python3: *install
  "python3:pymongo": *install

servers:
  # The cache, the oplog and the journal files are small, so that many servers fit on one machine.
  start: >
    mongod --replSet rs --bind_ip {ip},127.0.0.1 --dbpath {dir} --oplogSize 100 --wiredTigerCacheSizeGB 0.25
    --wiredTigerEngineConfigString 'log=(file_max=10MB,prealloc=false)'
    --setParameter diagnosticDataCollectionEnabled=false --setParameter shutdownTimeoutMillisForSignaledShutdown=500
  ready: {tcp: 27017, run: "python3 {bundled:mongodb_client.py} ready {ip}:27017"}
  within: 120s

# MongoDB's default election timeout is 10 s.
once_ready: "python3 {bundled:mongodb_client.py} initiate {servers:27017} --election-timeout-ms 3000"
leader: {run: "python3 {bundled:mongodb_client.py} leader {servers:27017}"}

# A plan changes the client's settings with `system: {use: mongodb, env: {PYMONGO_WRITE_CONCERN: 1}}`.
#   PYMONGO_WRITE_CONCERN       majority (default), or a number
#   PYMONGO_JOURNAL             true or false; by default the server decides
#   PYMONGO_READ_CONCERN        linearizable, snapshot, majority, local or available; by default linearizable where
#                               MongoDB allows it, snapshot in transactions, and otherwise majority
#   PYMONGO_READ_PREFERENCE     primary (default), primaryPreferred, secondary, secondaryPreferred or nearest
#   PYMONGO_CAUSAL_CONSISTENCY  true or false (default)
#   PYMONGO_RETRY_WRITES        true (default) or false
#   PYMONGO_RETRY_READS         true (default) or false
clients:
  run: >
    python3 {bundled:mongodb_client.py} serve {servers:27017} --own {server:27017}
    --workload {workload} --concurrency {concurrency}

do:
  step-down: {run: "python3 {bundled:mongodb_client.py} stepdown {ip}:27017", safe: leader}
  compact: {run: "python3 {bundled:mongodb_client.py} compact {ip}:27017", safe: follower}

supports: {delete: true, remove: true}
workloads: [register, set, log, counter, list-append]
# These hold with the default settings. A plan with weaker settings states its own claim.
claims:
  register: linearizable
  set: linearizable
  log: linearizable
  counter: linearizable
  list-append: snapshot-isolation

# Reports count these events, and a plan can `require` them.
events:
  leader-elected: "Election succeeded"
  rollback: "Starting rollback"
