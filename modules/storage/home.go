package storage

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"holon/modules/storage/internal/upkeep"
	"holon/transport/status"
)

// Tenure is what a store keeps of the homes that it was.
type Tenure struct {
	// Since is when the store first was one, in whole microseconds; zero when it never was.
	Since time.Time
	// Marks are the last thousand that it was given, oldest first. They tell two copies of one store apart: a copy has none
	// that was given after it was made.
	Marks []string
}

// maxMarks is how many are kept.
const maxMarks = 1000

// Settle records that this store is the home of its module since a time, to the microsecond, and gives it a mark. Of times
// only the first counts: it is the home's age. On a server, where a module has no home, it does nothing.
func (d *DB) Settle(ctx context.Context, since time.Time, mark string) error {
	return d.engine.settle(ctx, since, mark)
}

func (f *file) settle(ctx context.Context, since time.Time, mark string) error {
	var first int64
	err := f.own.Write(upkeep.Mark(ctx), func(ctx context.Context, q ownQueries) error {
		if err := q.settle.QueryRowContext(ctx, since.UnixMicro()).Scan(&first); err != nil {
			return err
		}
		if _, err := q.mark.ExecContext(ctx, mark); err != nil {
			return err
		}
		_, err := q.forget.ExecContext(ctx, maxMarks)
		return err
	})
	if err != nil {
		return err
	}
	t := Tenure{Since: time.UnixMicro(first).UTC(), Marks: slices.Clone(f.store.current().tenure.Marks)}
	if !slices.Contains(t.Marks, mark) {
		t.Marks = append(t.Marks, mark)
	}
	f.store.identity.Store(&identity{storeID: f.store.current().storeID, tenure: t})
	return nil
}

// Tenure returns what was settled up to now, nothing before Open.
func (d *DB) Tenure() Tenure { return d.store.current().tenure }

// readMarks returns those that a file has kept.
func readMarks(ctx context.Context, db querier) (marks []string, err error) {
	rows, err := db.QueryContext(ctx, `SELECT mark FROM holon_marks ORDER BY id`)
	if err != nil {
		return nil, fmt.Errorf("read marks: %w", err)
	}
	defer func() { _ = rows.Close() }() // rows.Err has told
	for rows.Next() {
		var mark string
		if err := rows.Scan(&mark); err != nil {
			return nil, fmt.Errorf("read marks: %w", err)
		}
		marks = append(marks, mark)
	}
	return marks, rows.Err()
}

// Placed reports whether somebody has put the store here on purpose, in the place of another, and it was not Accepted since.
func (d *DB) Placed() bool { return d.store.placed.Load() }

// Accepted notes that all know this store as the module's. From now on it has no more right than any other.
func (d *DB) Accepted() {
	if !d.store.placed.Swap(false) {
		return
	}
	if err := d.store.write(false); err != nil {
		d.log.Warn("it is not noted that the store was taken", "err", err) // it is taken for new once more, and no worse
	}
}

// Confirm has every outcome confirmed before anybody is told of it, and every transaction before it begins: with returns an error once
// this store is not the module's any more, because another one has taken its place elsewhere. From then on reads and writes get
// Unavailable, and nothing is written. It is called for each transaction and each read, so it must be quick while all is well.
func (d *DB) Confirm(with func(context.Context) error) { d.ownership.check.Store(&with) }

func (o *ownershipCheck) confirm(ctx context.Context) error {
	with := o.check.Load()
	if with == nil {
		return nil
	}
	if err := (*with)(ctx); err != nil {
		return status.New(status.Unavailable, "module_unavailable", "module %s is served by another node now", o.module).
			With(status.DetailRetryAfter, "1").WithCause(err)
	}
	return nil
}

// ownershipCheck runs the function that was passed to DB.Confirm, which fails once another node has taken over the module.
type ownershipCheck struct {
	module string
	// check is nil until DB.Confirm is called.
	check atomic.Pointer[func(context.Context) error]
}
