# shellcheck shell=bash
case $1 in
3.4.*) conda_package etcd "$1" ;;
*) go_program etcd go.etcd.io/etcd/server/v3 "$1" ;;
esac
