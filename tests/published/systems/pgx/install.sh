# shellcheck shell=bash
cp "$2/ledger.go" .
go mod init release
go mod edit -require "github.com/jackc/pgx/v4@v$1"
CGO_ENABLED=0 go build -mod=mod -ldflags='-s -w' -o bin/ledger .
