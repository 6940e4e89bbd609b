# shellcheck shell=bash
case $1 in
    1.0.*) jgroups=5.2.18 ;;
    *) jgroups=5.4.11 ;;
esac
maven_jars "org.jgroups:jgroups-raft:$1.Final" "org.jgroups:jgroups:$jgroups.Final"
java_classes "$2/MapServer.java"
java_launcher map-server -Djava.net.preferIPv4Stack=true -Dsun.net.httpserver.nodelay=true MapServer
