# ZooKeeper 3.5 or later: a tree of small nodes, replicated by Zab.
version: 1
name: zookeeper
about: a coordination service, replicated by Zab

needs:
  /usr/share/zookeeper/bin/zkServer.sh: "sudo apt-get install -y zookeeper"
  java: "sudo apt-get install -y zookeeper"

lists:
  members: {each: "server.{i}={name_or_ip}:2888:3888", join: "\n"}

servers:
  files:
    myid: "{i}\n"
    # The tick is a quarter of the usual one, so that a partitioned leader is detected within three seconds.
    # Session timeouts are unrestricted, because the `ttl` of a lock is a session timeout.
    zoo.cfg: |
      dataDir={dir}
      clientPort=2181
      tickTime=500
      initLimit=20
      syncLimit=5
      maxSessionTimeout=2147483647
      maxClientCnxns=0
      admin.enableServer=false
      {members}
  # To test another version, point a plan at its jars: `system: {use: zookeeper, env: {CLASSPATH: "/opt/zookeeper/lib/*"}}`.
  env: {CLASSPATH: "/usr/share/java/zookeeper.jar:/usr/share/java/slf4j-simple.jar"}
  start: >
    java -Xmx256m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -Dzookeeper.preAllocSize=1024
    org.apache.zookeeper.server.quorum.QuorumPeerMain {dir}/zoo.cfg
  ready: {speaks: zookeeper}

# Each client connects to its own server, which serves reads locally and forwards writes to the leader.
clients: {speaks: zookeeper, talk_to: own}
leader: {speaks: zookeeper}
position: {speaks: zookeeper}

do:
  # Deletes all but the last three snapshots, and the logs before them.
  purge:
    run: java -Dorg.slf4j.simpleLogger.defaultLogLevel=error org.apache.zookeeper.server.PurgeTxnLog {dir} -n 3
    safe: any

workloads: [register, set, log, queue, counter, mutex, unique-ids]
# A session may expire while its client relies on a lock, so locks need fencing tokens.
claims: {register: sequential, set: sequential, log: sequential, queue: durable, counter: durable, mutex: fenced}

# Reports count these events, and a plan can `require` them.
events:
  snapshot-saved: {creates: "snapshot.*"}
  epoch-changed: {renames: "currentEpoch"}
