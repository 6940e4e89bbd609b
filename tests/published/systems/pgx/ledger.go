// Ledger books each transfer as two entries in one transaction.
//
// Usage: ledger CONNECTION_STRING
package main

import (
	"context"
	"log"
	"net/http"
	"os"
	"time"

	"github.com/jackc/pgx/v4/pgxpool"
)

const requestTimeout = 2 * time.Second

func book(ctx context.Context, pool *pgxpool.Pool, transfer string) error {
	tx, err := pool.Begin(ctx)
	if err != nil {
		return err
	}
	defer tx.Rollback(ctx)
	for account, amount := range map[string]int{"cash": -1, "stock": 1} {
		if _, err := tx.Exec(ctx, "insert into entries values ($1, $2, $3)", transfer, account, amount); err != nil {
			return err
		}
	}
	return tx.Commit(ctx)
}

// connect waits for the database.
func connect(connectionString string) *pgxpool.Pool {
	for {
		pool, err := pgxpool.Connect(context.Background(), connectionString)
		if err == nil {
			return pool
		}
		log.Print(err)
		time.Sleep(200 * time.Millisecond)
	}
}

func main() {
	pool := connect(os.Args[1])
	http.HandleFunc("POST /transfers/{id}", func(response http.ResponseWriter, request *http.Request) {
		ctx, cancel := context.WithTimeout(request.Context(), requestTimeout)
		defer cancel()
		if err := book(ctx, pool, request.PathValue("id")); err != nil {
			log.Printf("cannot book a transfer: %v", err)
			http.Error(response, err.Error(), http.StatusServiceUnavailable)
		}
	})
	log.Fatal(http.ListenAndServe(":8080", nil))
}
