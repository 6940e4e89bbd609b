# shellcheck shell=bash
maven_jars "org.jgroups:jgroups-raft:$1.Final" org.jgroups:jgroups:5.2.18.Final
java_classes "$2/MapServer.java"
java_launcher map-server -Djava.net.preferIPv4Stack=true -Dsun.net.httpserver.nodelay=true MapServer
