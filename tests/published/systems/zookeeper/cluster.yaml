# The settings of the built-in `zookeeper`, which requires Debian's package.
version: 1
name: zookeeper
lists:
  members: {each: "server.{i}={ip}:2888:3888", join: "\n"}
servers:
  files:
    myid: "{i}\n"
    zoo.cfg: |
      dataDir={dir}
      clientPort=2181
      tickTime=500
      initLimit=20
      syncLimit=5
      maxSessionTimeout=2147483647
      maxClientCnxns=0
      preAllocSize=1024
      admin.enableServer=false
      {members}
  start: "zookeeper-server {dir}/zoo.cfg"
  ready: {speaks: zookeeper}
  within: 120s
clients: {speaks: zookeeper}
leader: {speaks: zookeeper}
position: {speaks: zookeeper}
workloads: [register, set, log, queue, counter, mutex, unique-ids]
claims: {register: sequential, set: sequential, log: sequential, queue: durable, counter: durable, mutex: fenced}
