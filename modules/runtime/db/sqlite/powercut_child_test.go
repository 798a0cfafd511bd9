package sqlite_test

import (
	"context"
	"database/sql"
	"errors"
	"fmt"
	"sync"
	"uuid"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/db/storagetest"
	"holon/modules/storage"
)

const selectNewestNote = `SELECT id FROM notes ORDER BY rowid DESC LIMIT 1`

// witnesses are the ways in which a program learns that a note is stored. Each returns the note's ID. A child process runs one of them
// beside many writers, and prints the IDs.
var witnesses = map[string]func(context.Context, storagetest.Store) (id string, err error){
	"response": func(ctx context.Context, s storagetest.Store) (string, error) {
		id := uuid.New().String()
		return id, s.Insert(ctx, id, "")
	},
	"AfterCommit": func(ctx context.Context, s storagetest.Store) (string, error) {
		id := uuid.New().String()
		return id, s.Write(ctx, insertingThen(id, func() { fmt.Println(id) }))
	},
	"error of a write": func(ctx context.Context, s storagetest.Store) (id string, err error) {
		err = s.Write(ctx, func(ctx context.Context, q *storagetest.Notes) error {
			if err := q.DB.QueryRowContext(ctx, selectNewestNote).Scan(&id); err != nil {
				return err
			}
			return q.Insert(ctx, id, "")
		})
		if storage.IsUnique(err) {
			return id, nil
		}
		return "", err
	},
	"query": func(ctx context.Context, s storagetest.Store) (id string, err error) {
		err = moduledb.SQL(s.DB).QueryRowContext(ctx, selectNewestNote).Scan(&id)
		return id, err
	},
	"BeginTx": func(ctx context.Context, s storagetest.Store) (string, error) {
		return readNewestInTx(ctx, s, nil)
	},
	"read-only BeginTx": func(ctx context.Context, s storagetest.Store) (string, error) {
		return readNewestInTx(ctx, s, &sql.TxOptions{ReadOnly: true})
	},
}

// readNewestInTx prints the newest ID while its transaction is still open.
func readNewestInTx(ctx context.Context, s storagetest.Store, o *sql.TxOptions) (id string, err error) {
	tx, err := moduledb.SQL(s.DB).BeginTx(ctx, o)
	if err != nil {
		return "", err
	}
	if err = tx.QueryRowContext(ctx, selectNewestNote).Scan(&id); err == nil {
		fmt.Println(id)
	}
	return id, errors.Join(err, tx.Rollback())
}

// childWitnesses writes notes and runs a witness until the process is killed.
func childWitnesses(s storagetest.Store, witness func(context.Context, storagetest.Store) (string, error)) {
	ctx := context.Background()
	insert := func() {
		if err := s.Insert(ctx, uuid.New().String(), ""); err != nil {
			panic(err)
		}
	}
	var notBusyYet sync.WaitGroup
	for range 64 {
		notBusyYet.Add(1)
		go func() {
			insert()
			notBusyYet.Done()
			for {
				insert()
			}
		}()
	}
	notBusyYet.Wait()
	for range 4 {
		go func() {
			for {
				id, err := witness(ctx, s)
				if err != nil {
					panic(err)
				}
				fmt.Println(id)
			}
		}()
	}
}
