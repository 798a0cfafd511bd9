package storage

import (
	"context"
	"errors"
	"fmt"

	"holon/modules/storage/internal/sqldriver"
)

type phase int

const (
	phaseNew phase = iota
	phaseOpen
	phaseClosed
)

// Open makes the data dir, takes the module's lock, opens the file or makes it, checks that it belongs to this
// module, migrates it, prepares the bound queries and starts the writer. On an error everything is as before, but for
// migrations that were applied.
//
// After a process that did not close the file, all of it is read once before anything may write to it.
//
// The data dir remembers which store it holds. When that one is gone or another is in its place, Open touches nothing
// and says so, unless Params.NewStore allows it.
//
// Errors: *LockedError when another process has the module, *UnfinishedRestoreError when a restore has exchanged some
// of its files and not all, *ForeignError for a file of another module, *CorruptError for a damaged one,
// *LostStoreError and *OtherStoreError for a store that is not there any more, the three with ErrCorrupt in their chain,
// StorageFull, and those of the file system and of migrations.
func (d *DB) Open(ctx context.Context) error {
	return d.whileNew(ctx, "open", func() error {
		if err := d.start(ctx); err != nil {
			return errors.Join(d.engine.explain(err), d.engine.release())
		}
		d.phase = phaseOpen
		d.inFlight.Open()
		d.sql.opened.Store(true)
		return nil
	})
}

// whileNew runs a step of opening the database, such as Claim. It excludes all other steps and Close, and fails after a successful Open.
func (d *DB) whileNew(ctx context.Context, verb string, step func() error) error {
	if err := d.takeLife(ctx); err != nil {
		return err
	}
	defer d.giveLife()
	if d.phase != phaseNew {
		return fmt.Errorf("%s storage of %s: it was opened before", verb, d.module)
	}
	defer d.progress.step.Store(nil)
	if err := step(); err != nil {
		return fmt.Errorf("open storage of %s: %w", d.module, err)
	}
	return nil
}

// Claim takes the module's lock before Open does, so that a node learns at once whether another has its data. It makes the data
// dir. Close gives the lock back. Errors: *LockedError and those of the file system.
func (d *DB) Claim(ctx context.Context) error { return d.whileNew(ctx, "claim", d.claim) }

func (d *DB) claim() error {
	if err := MkdirAllSynced(d.store.dir); err != nil {
		return fmt.Errorf("make data dir: %w", err)
	}
	return d.engine.claim()
}

func (d *DB) start(ctx context.Context) error {
	if err := d.claim(); err != nil {
		return err
	}
	for _, p := range d.migrations.partsAndModule() {
		warnOfIgnored(d.log, p)
	}
	d.migrations.warnNotOnServer()
	return d.migrations.explainTaken(d.engine.start(ctx, d.binds))
}

// Vet returns the error with which Open would refuse what a server has of the module, and changes nothing there. A node with several
// modules calls it for all before it opens the first, so that a refusal leaves no new schemas behind. It waits for a server as Open
// does. For a file it does nothing.
func (d *DB) Vet(ctx context.Context) error {
	s, ok := d.engine.(*server)
	if !ok {
		return nil
	}
	return d.whileNew(ctx, "vet", func() error { return s.vetStart(ctx) })
}

// Close refuses new work, finishes what was begun or queued, moves the journal into the file, closes it, gives the
// lock back and unregisters the metrics. When ctx ends before the work does, Close returns its error with the database
// shut but still held, and may be called again. Closing twice does nothing; a closed database stays closed.
func (d *DB) Close(ctx context.Context) error {
	if err := d.takeLife(ctx); err != nil {
		return err
	}
	defer d.giveLife()
	if d.phase != phaseOpen {
		d.sql.end((*sqldriver.Handle).Shutdown)
		d.end()
		return d.engine.release() // of what was only claimed
	}
	d.inFlight.Close()
	d.sql.end((*sqldriver.Handle).Stop)
	if err := d.inFlight.Wait(ctx); err != nil {
		return fmt.Errorf("close storage of %s: work is still running: %w", d.module, err)
	}
	defer d.end()
	d.sql.end((*sqldriver.Handle).Shutdown)
	return d.engine.stop(ctx)
}

// end makes the database a closed one.
func (d *DB) end() {
	d.phase = phaseClosed
	d.metrics.unregister()
}

// takeLife waits until nobody else opens or closes. One who comes with an ended ctx gets the token if it is free: a
// late Close must still refuse new work.
func (d *DB) takeLife(ctx context.Context) error {
	select {
	case d.life <- struct{}{}:
		return nil
	default:
	}
	select {
	case d.life <- struct{}{}:
		return nil
	case <-ctx.Done():
		return fmt.Errorf("storage of %s is being opened or closed: %w", d.module, ctx.Err())
	}
}

func (d *DB) giveLife() { <-d.life }
