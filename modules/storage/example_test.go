package storage_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"testing/fstest"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/storage"
)

func ExampleTransact() {
	handle, closeDB := openAuthors() // in a module, a constructor takes the *sql.DB
	defer closeDB()
	ctx := context.Background()

	add := func(names ...string) error {
		return storage.Transact(ctx, handle, func(ctx context.Context) error {
			for _, name := range names {
				if _, err := handle.ExecContext(ctx, "INSERT INTO authors (name) VALUES ($1)", name); err != nil {
					return err
				}
			}
			return nil
		})
	}
	fmt.Println(add("Ada"))
	fmt.Println(storage.UniqueKey(add("Bob", "Ada"))) // rolls back Bob too

	var count int
	err := handle.QueryRowContext(ctx, "SELECT count(*) FROM authors").Scan(&count)
	fmt.Println(count, err)
	// Output:
	// <nil>
	// authors(name)
	// 1 <nil>
}

func ExampleAfterCommit() {
	db, closeDB := openAuthors()
	defer closeDB()

	committed := make(chan string, 2) // the function must not block
	for _, outcome := range []error{errors.New("roll back"), nil} {
		_ = storage.Transact(context.Background(), db, func(ctx context.Context) error {
			return errors.Join(storage.AfterCommit(ctx, func() { committed <- fmt.Sprint("outcome: ", outcome) }), outcome)
		})
	}
	fmt.Println(<-committed)
	// Output: outcome: <nil>
}

// openAuthors opens a database in a temporary folder, as modules.Database does in the data dir.
func openAuthors() (_ *sql.DB, closeDB func()) {
	check := func(err error) {
		if err != nil {
			panic(err)
		}
	}
	dir, err := os.MkdirTemp("", "example")
	check(err)
	db, err := moduledb.New(moduledb.Params{Module: "author", Dir: dir, Log: slog.New(slog.DiscardHandler), Migrations: fstest.MapFS{
		"00001_authors.sql": {Data: []byte("-- +goose Up\nCREATE TABLE authors (name text PRIMARY KEY);\n")},
	}})
	check(err)
	check(db.Open(context.Background()))
	return moduledb.SQL(db), func() { check(errors.Join(db.Close(context.Background()), os.RemoveAll(dir))) }
}
