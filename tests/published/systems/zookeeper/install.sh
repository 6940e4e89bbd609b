# shellcheck shell=bash
maven_jars "org.apache.zookeeper:zookeeper:$1" org.slf4j:slf4j-{api,simple}:1.7.36
if [[ $1 != 3.4.* ]]; then
    maven_jars "org.apache.zookeeper:zookeeper-jute:$1" commons-io:commons-io:2.11.0 \
        io.dropwizard.metrics:metrics-core:4.1.12.1 org.xerial.snappy:snappy-java:1.1.10.5 \
        io.netty:netty-all:4.1.48.Final
fi
java_launcher zookeeper-server -Dorg.slf4j.simpleLogger.showDateTime=true \
    org.apache.zookeeper.server.quorum.QuorumPeerMain
