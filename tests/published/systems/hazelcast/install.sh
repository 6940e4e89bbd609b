# shellcheck shell=bash
maven_jars "com.hazelcast:hazelcast:$1"
case $1 in
3.12* | [45].*) main=CpMember ;;
*) main=ClassicMember ;;
esac
java_classes "$2/CounterService.java" "$2/$main.java"
java_launcher hazelcast-member -Dsun.net.httpserver.nodelay=true "$main"
