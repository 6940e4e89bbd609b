# shellcheck shell=bash
cp "$2/server.go" .
go mod init release
go mod edit -require "github.com/hashicorp/raft@v$1" -require github.com/boltdb/bolt@v1.3.1 \
    -require github.com/hashicorp/raft-boltdb@v0.0.0-20171010151810-6e5ba93211ea
CGO_ENABLED=0 go vet -mod=mod .
CGO_ENABLED=0 go build -mod=mod -ldflags='-s -w' -o bin/raft-kv .
