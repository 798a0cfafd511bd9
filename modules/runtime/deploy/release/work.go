package release

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"time"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/encoding/payload"
	"holon/transport/runtime/encoding/shape"
)

// workKind is a kind of stored work, with the field of a Finding that counts it.
type workKind struct {
	storedwork.Kind
	countIn func(*Finding) *int
}

func eventsOf(f *Finding) *int  { return &f.Events }
func timersOf(f *Finding) *int  { return &f.Timers }
func repliesOf(f *Finding) *int { return &f.Replies }
func runsOf(f *Finding) *int    { return &f.Runs }

// storedWork is all work that can wait in a module's database.
type storedWork struct {
	storedwork.EventLog
	// replies is nil if the module stores no replies.
	replies storedwork.Replies
}

// kinds returns all kinds. Work only moves to a kind that is earlier in the list, as when a timer fires.
func (w storedWork) kinds() []workKind {
	kinds := []workKind{{w.Deliveries, eventsOf}, {w.Staged, eventsOf}, {w.Timers, timersOf}, {flow.StoredRuns{}, runsOf}}
	if w.replies != nil {
		kinds = append(kinds, workKind{w.replies, repliesOf})
	}
	return kinds
}

// count adds the selected work to the counts of a finding. It begins with the last kind, so it misses no work that a running node moves on.
func (w storedWork) count(ctx context.Context, data storedwork.Data, s storedwork.Selection, f *Finding) error {
	for _, kind := range slices.Backward(w.kinds()) {
		count, err := kind.Count(ctx, data, s)
		if err != nil {
			return err
		}
		*kind.countIn(f) += count
	}
	return nil
}

// forEachEvent calls fn for the selected events, and for the timers that will become such events.
func (w storedWork) forEachEvent(ctx context.Context, data storedwork.Data, s storedwork.Selection, fn func(workKind, storedwork.Payload)) error {
	describe := func(kind workKind, s storedwork.Selection) error {
		return kind.Describe(ctx, data, s, func(p storedwork.Payload) { fn(kind, p) })
	}
	return errors.Join(
		describe(workKind{w.Timers, timersOf}, storedwork.Selection{Topic: s.Topic}),
		describe(workKind{w.Staged, eventsOf}, s),
		describe(workKind{w.Deliveries, eventsOf}, s))
}

// rekey gives all work the new name of its module.
func (w storedWork) rekey(ctx context.Context, data storedwork.Data, from, to string) error {
	for _, kind := range w.kinds() {
		if err := kind.Rekey(ctx, data, from, to); err != nil {
			return fmt.Errorf("rename the topics of module %s: %w", from, err)
		}
	}
	return nil
}

// workCounter counts the work that the findings of a plan concern. conn is a connection to the plan's source.
type workCounter struct {
	plan *storePlan
	conn sqlconn.DBTX
}

func (c workCounter) data() storedwork.Data { return storedwork.In(c.plan.source, c.conn) }

func (c workCounter) runs() flow.Reader {
	return flow.Reader{Data: c.plan.source, DB: c.conn, Now: time.Now}
}

// judgeAndReport judges findings, and adds those that matter to the plan.
func (c workCounter) judgeAndReport(ctx context.Context, findings []Finding) error {
	for _, f := range findings {
		if err := c.judge(ctx, &f); err != nil {
			return err
		}
		c.plan.report(f)
	}
	return nil
}

// judge fills in the counts of a finding, and raises its level if work would be lost.
func (c workCounter) judge(ctx context.Context, f *Finding) (err error) {
	work := c.plan.work
	selection := c.plan.selectStored(f.subject, f.subscriber)
	switch {
	case f.kind == moduleRemoved:
		err = c.countInRemovedModule(ctx, f)
	case f.kind == runKeyChanged:
		return keyJudge{c}.judgeRuns(ctx, f)
	case f.Module != c.plan.Module():
		return nil
	case f.kind == handlerMoved: // its events are not lost
		return work.count(ctx, c.data(), selection, f)
	case f.kind == keyChanged:
		return keyJudge{c}.judgeTimers(ctx, f)
	case f.kind == inletRemoved:
		return brokerJudge{c}.judgeInlet(ctx, f)
	case f.kind == outletRemoved:
		return brokerJudge{c}.judgeOutlet(ctx, f)
	case f.kind == handlerRemoved:
		err = work.count(ctx, c.data(), selection, f)
	case f.kind == topicRemoved:
		err = work.count(ctx, c.data(), selection, f)
		if f.Runs > 0 {
			f.Change = "the flow is gone, so its runs would never end"
			f.Remedy = "Keep the flow without starting it, until holon flows ls shows no open run."
		}
	case f.kind == eventChanged:
		for _, kind := range work.kinds() {
			err = errors.Join(err, c.countUnreadable(ctx, kind, selection, f))
		}
	case f.kind == replyChanged && work.replies != nil:
		err = replyCounter{c}.judge(ctx, f)
	}
	if f.hasWork() {
		f.Level = Refused
	}
	return err
}

func (c workCounter) countInRemovedModule(ctx context.Context, f *Finding) error {
	gone := c.plan.db.Unopened(f.Name)
	return gone.Read(ctx, func(conn sqlconn.DBTX) error {
		return c.plan.work.count(ctx, storedwork.In(gone, conn), storedwork.Selection{}, f)
	})
}

// countUnreadable counts the selected payloads that would lose one of the finding's fields.
func (c workCounter) countUnreadable(ctx context.Context, kind workKind, s storedwork.Selection, f *Finding) error {
	goType := c.plan.own.declared.types[f.subject]
	removed := slices.Clone(c.plan.last.Removed[f.subject])
	if !c.plan.goesBack() {
		removed = append(removed, f.paths...)
	}
	return kind.Describe(ctx, c.data(), s, func(p storedwork.Payload) {
		err := payload.Read(p.Data, reflect.New(goType).Interface(), shape.Origin{Removed: removed, IsForeign: p.IsForeign})
		if !isLostBy(f, err) {
			return
		}
		*kind.countIn(f)++
		mismatch, isMismatch := errors.AsType[*shape.MismatchError](err)
		if isMismatch && !f.Fails() {
			f.describeAs(fieldFinding(f.kind, f.subject, mismatch.Fields, goType.String()))
		}
	})
}

// isLostBy reports whether the change of a finding makes a payload unreadable. readErr is the result of reading the payload.
func isLostBy(f *Finding, readErr error) bool {
	mismatch, isMismatch := errors.AsType[*shape.MismatchError](readErr)
	switch {
	case readErr == nil:
		return false
	case !isMismatch: // as for a fraction in a field that is now an integer
		return f.kind == eventChanged && f.Fails()
	case f.kind == replyChanged: // the table of replies has those of other methods too
		unaffected := without(shape.Names(f.paths), mismatch.Fields)
		return len(unaffected) != len(f.paths)
	default:
		return true
	}
}
