# shellcheck shell=bash
go_program nats-server github.com/nats-io/nats-server/v2 "$1"
