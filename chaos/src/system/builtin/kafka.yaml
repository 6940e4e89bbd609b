# Kafka 4 in KRaft mode, from the release directory in KAFKA_HOME. Each key is a partition with three replicas.
version: 1
name: kafka
about: partitioned, replicated logs, with KRaft controllers

needs:
  $KAFKA_HOME/libs/kafka_*-4.*.jar: >
    curl -fL https://archive.apache.org/dist/kafka/4.4.0/kafka_2.13-4.4.0.tgz | tar xz
    && export KAFKA_HOME=$PWD/kafka_2.13-4.4.0
  jdk:17: &jdk "sudo apt-get install -y openjdk-17-jdk-headless"
  java: *jdk

lists:
  voters: {each: "{i}@{name_or_ip}:9093", join: ",", of: controllers}

servers:
  env: &env
    CLASSPATH: "/run/javac:{secret:KAFKA_HOME}/libs/*"
    # A run starts a dozen short-lived JVMs, so these options favour startup time over throughput.
    JDK_JAVA_OPTIONS: >-
      -Xmx256m -Xmn96m -XX:MetaspaceSize=128m -XX:+UseSerialGC -XX:TieredStopAtLevel=1 -XX:-UsePerfData
      -XX:+UnlockDiagnosticVMOptions -XX:-BytecodeVerificationRemote
      -Dlog4j2.loggerContextFactory=org.apache.logging.log4j.simple.SimpleLoggerContextFactory
      -Dlog4j2.simplelogLevel=INFO -Dlog4j2.simplelogShowdatetime=true
  files:
    # A plan overrides these settings with `system: {use: kafka, arguments: "--override min.insync.replicas=1"}`.
    server.properties: |
      node.id={i}
      log.dirs={dir}/data
      controller.quorum.voters={voters}
      controller.listener.names=CONTROLLER
      default.replication.factor=3
      min.insync.replicas=2
      # The client maps keys to topics of four partitions.
      num.partitions=4

      # Detect failures within seconds.
      broker.heartbeat.interval.ms=1000
      broker.session.timeout.ms=6000
      replica.lag.time.max.ms=4000
      replica.socket.timeout.ms=3000
      request.timeout.ms=3000
      socket.connection.setup.timeout.ms=2000
      socket.connection.setup.timeout.max.ms=2000
      group.initial.rebalance.delay.ms=0
      group.consumer.heartbeat.interval.ms=500
      group.consumer.min.heartbeat.interval.ms=500
      group.consumer.session.timeout.ms=6000
      group.consumer.min.session.timeout.ms=6000
      transaction.abort.timed.out.transaction.cleanup.interval.ms=1000

      # Fit a small machine.
      offsets.topic.num.partitions=2
      transaction.state.log.num.partitions=2
      num.io.threads=2
      num.network.threads=1
      background.threads=2
      group.coordinator.threads=1
      log.cleaner.dedupe.buffer.size=2097152
      log.index.size.max.bytes=65536
      metric.reporters=
  ready: {prints: "Kafka Server started"}
  within: 180s

roles:
  controllers:
    count: 3
    clients: false
    # `files` are written only after `prepare`.
    prepare:
      run: >
        sh -c 'printf "%s\n" process.roles=controller node.id={i} log.dirs={dir}/data controller.quorum.voters={voters}
        controller.listener.names=CONTROLLER listeners=CONTROLLER://{name_or_ip}:9093 > /tmp/format.properties &&
        exec java -Dlog4j2.simplelogLevel=ERROR kafka.tools.StorageTool format -t cGF4b3NjdGwta2Fma2EtMQ -c /tmp/format.properties'
      reuse: true
    start: java kafka.Kafka server.properties --override process.roles=controller --override listeners=CONTROLLER://{name_or_ip}:9093
    # Each controller records the leader that it knows of.
    leader:
      run: >
        sh -c 'sed "s/.*\"leaderId\":\([-0-9]*\).*/\1/" {dir}/data/__cluster_metadata-0/quorum-state'
  brokers:
    count: 3
    tolerates: 1
    after: controllers
    # A broker needs only this file from the storage tool. Writing it directly saves a JVM start.
    files_once:
      data/meta.properties: "version=1\ncluster.id=cGF4b3NjdGwta2Fma2EtMQ\nnode.id={i}\n"
    start: java kafka.Kafka server.properties --override process.roles=broker --override listeners=PLAINTEXT://{name_or_ip}:9092

# Compiles the client once for all nodes, into /run/javac.
beside:
  javac:
    env: *env
    start: java com.sun.tools.javac.Main -proc:none -nowarn -d {dir} {bundled:KafkaClient.java} {bundled:KafkaProbe.java}
    runs: once

once_ready: java KafkaProbe setup {brokers:9092}
leader: {run: "java KafkaProbe leader {brokers:9092} {key}"}
# A plan overrides the driver's settings with `system: {use: kafka, env: {KAFKA_PRODUCER: "acks=1", KAFKA_CONSUMER: "…"}}`.
clients: {run: "java -Dlog4j2.simplelogLevel=WARN KafkaClient {brokers:9092} {workload}"}

do:
  transfer-leaders: {run: "java -Dlog4j2.simplelogLevel=ERROR KafkaProbe transfer {brokers:9092} {i}", safe: leader}

workloads: [kafka, log, set]
claims: durable
# Brokers do not sync before they acknowledge, unless `log.flush.interval.messages` is 1.
survives: [process, network]

# Reports count these events, and a plan can `require` them.
events:
  log-truncated: "Truncating to offset"
  log-recovered: "Recovering unflushed segment"
