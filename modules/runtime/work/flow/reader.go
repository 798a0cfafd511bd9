package flow

import (
	"cmp"
	"context"
	"errors"
	"strings"
	"time"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
)

// StoredRun is what a deploy needs to know about a run.
type StoredRun struct {
	// Values are the run's context values, as callctx.EncodedValuesOf returns them.
	Key, Values string
	// IsStarted is false if there are only Signals, which have come before their run.
	IsStarted, IsOpen bool
	Input             []byte
	// Signals are the events that the run has taken, or that wait for it.
	Signals []StoredSignal
}

// StoredSignal is an event of a StoredRun. Its Topic may begin with a former name of its module.
type StoredSignal struct {
	Topic string
	Data  []byte
}

// Reader reads the runs in a database that need not be open. DB is a connection to Data.
type Reader struct {
	Data migrate.Unopened
	DB   sqlconn.DBTX
	Now  func() time.Time
}

// ForEach calls fn for each run of a flow that has not finished, and for the last maxFinished ones that have. fn must not use the connection.
func (rd Reader) ForEach(ctx context.Context, flow string, maxFinished int, fn func(StoredRun)) error {
	if found, err := rd.Data.HasTable(ctx, rd.DB, "holon_flow_runs"); !found {
		return err
	}
	const unfinished = `flow = $1 AND (` + isActive + ` OR status IN ('parked', 'unstarted'))`
	const finished = `flow = $1 AND expires > 0 AND status <> 'unstarted' ORDER BY expires DESC LIMIT $2`
	_, storedName, _ := strings.Cut(flow, ".")
	isKept := func(r *record) bool { return r.expires == 0 || r.expires > rd.Now().UnixMicro() }
	visit := func(r *record) { fn(storedRunOf(r)) }
	if err := rd.forEachLoaded(ctx, isKept, visit, unfinished, storedName); err != nil {
		return err
	}
	return rd.forEachLoaded(ctx, isKept, visit, finished, storedName, maxFinished)
}

// forEachLoaded calls fn for each wanted run that meets an SQL condition, with its pages.
func (rd Reader) forEachLoaded(ctx context.Context, isWanted func(*record) bool, fn func(*record), condition string, args ...any) error {
	var long []*record // the connection can read their pages only after the query
	visit := func(r *record) {
		switch {
		case !isWanted(r):
		case r.Paged.Count > 0:
			long = append(long, r)
		default:
			fn(r)
		}
	}
	query := rd.Data.Qualify(`SELECT ` + columns + ` FROM {holon_flow_runs} WHERE ` + condition)
	rows := table{now: rd.Now}
	if err := rows.forEachRecord(ctx, rd.DB, visit, query, args...); err != nil {
		return err
	}
	pages := newPageReader(rd.DB, rd.Data.Qualify)
	for _, row := range long {
		r := *row // a copy, so that only one run's pages are in memory
		err := pages.load(ctx, &r)
		if err == nil {
			fn(&r)
		} else if !errors.Is(err, errPagesDiffer) { // a node may have deleted the run meanwhile
			return err
		}
	}
	return nil
}

func storedRunOf(r *record) StoredRun {
	run := StoredRun{Key: r.plainKey(), Values: r.contextValues(), IsStarted: r.status != unstarted, IsOpen: r.status.isOpen(), Input: r.Input}
	for _, s := range r.Steps {
		if s.Kind == kindAwait && s.Status == Done {
			run.Signals = append(run.Signals, StoredSignal{cmp.Or(s.Topic, s.Name), s.Result})
		}
	}
	for _, e := range r.events.waiting {
		run.Signals = append(run.Signals, StoredSignal{e.Topic, e.Data})
	}
	return run
}
