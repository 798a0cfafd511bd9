package release

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"time"

	"holon/modules/internal/flow"
	"holon/modules/storage"
	"holon/modules/storage/idempotency"
	"holon/transport/events"
	"holon/transport/payload"
	"holon/transport/shape"
)

// binary describes the running release, as one module's database sees it.
type binary struct {
	module, version string
	declared        *Declarations
	schedules       map[string]string
	// id identifies the release in record.Releases. digest is the value for record.digest.
	id, digest string
}

// storePlan is what a start would do to one module's database.
type storePlan struct {
	*Store
	own binary
	// source is where the data is, and owner is the module that it says it belongs to. Before a rename, they differ from the module.
	// owner is empty if there is no data yet.
	source storage.Unopened
	owner  string
	// last is nil if the database has no record. invalid is the result of validating the database under the module's own name.
	last, next *record
	invalid    error
	// isLeftAlone is true for a schema that another program has created. It gets no record.
	isLeftAlone bool

	findings  []Finding
	pending   []storage.Migration
	handovers []storage.Handover
	trial     storage.Trial
}

// read reads the owner and the record of a database.
func (p *storePlan) read(ctx context.Context, from storage.Unopened) func(storage.DBTX) error {
	return func(db storage.DBTX) (err error) {
		if p.last, err = readRecord(ctx, from, db, p.own.digest); p.isUnchanged() {
			p.source, p.owner = from, p.Module()
		} else if err == nil {
			p.source = from
			p.owner, err = from.Owner(ctx, db)
		}
		return err
	}
}

func (p *storePlan) isUnchanged() bool { return p.last != nil && p.last.digest == p.own.digest }

// isHeirOf reports whether the module inherits the data of a module with the given name, whose record has been read. That is so for its
// own name, its former name, and the name that a later release has given it, even if that release's start has failed.
func (p *storePlan) isHeirOf(name string) bool {
	return name == p.Module() || name == p.own.declared.Modules[p.Module()].RenamedFrom ||
		p.last != nil && (p.last.declared.Modules[name].RenamedFrom == p.Module() || p.last.Module == p.Module())
}

func (p *storePlan) goesBack() bool { return p.last != nil && p.last.isBefore(p.own.id) }

func (p *storePlan) refuse(name, remedy, format string, args ...any) {
	p.findings = append(p.findings, Finding{Name: name, Level: Refused, Module: p.Module(), Change: fmt.Sprintf(format, args...), Remedy: remedy})
}

// compare sets the findings and the next record.
func (p *storePlan) compare(ctx context.Context, accepted []string) error {
	last := cmp.Or(p.last, &record{declared: new(Declarations)})
	findings := Compare(last.declared, p.own.declared)
	p.next = last.successor(p.own, findings, accepted)
	names := slices.Concat(last.FormerNames, []string{p.owner, last.Module})
	p.next.FormerNames = without(slices.Compact(slices.Sorted(slices.Values(names))), []string{p.Module(), ""})
	if p.last == nil {
		return nil
	}
	for _, topic := range p.topics { // a later release may have left events with other fields, although the last one had the same as this
		if len(last.Removed[topic]) > 0 && !slices.ContainsFunc(findings, func(f Finding) bool { return f.kind == eventChanged && f.subject == topic }) &&
			shape.JSON.MayLack(p.own.declared.types[topic], last.Removed[topic]) {
			findings = append(findings, Finding{Module: p.Module(), kind: eventChanged, subject: topic})
		}
	}
	err := p.source.Read(ctx, func(db storage.DBTX) error {
		for i := range findings {
			if err := p.countWork(ctx, db, &findings[i]); err != nil {
				return fmt.Errorf("count the waiting work of module %s: %w", p.Module(), err)
			}
		}
		return nil
	})
	for _, f := range findings {
		switch {
		case f.Level == "", p.goesBack() && !f.hasWork() && (f.Fails() || f.paths != nil):
			continue
		case p.goesBack() && f.Fails() && f.kind != keyChanged:
			f.Level, f.Remedy = Unsafe, "That work waits until the later release runs again."
		}
		p.findings = append(p.findings, f)
	}
	for _, name := range sortedKeys(p.next.Schedules) {
		if _, existed := last.Schedules[name]; !existed && slices.ContainsFunc(sortedKeys(last.Schedules), func(old string) bool {
			return last.Schedules[old].StoredAs == p.next.Schedules[name].StoredAs
		}) {
			p.findings = append(p.findings, Finding{Name: name, Level: Handled, Module: p.Module(), Change: "the schedule continues one that had another name"})
		}
	}
	return err
}

// countWork fills in the counts of a finding, and raises its level if work would be lost.
func (p *storePlan) countWork(ctx context.Context, db storage.DBTX, f *Finding) (err error) {
	topic := p.owner + strings.TrimPrefix(f.subject, p.Module())
	staging, err := stagedTable(ctx, p.source, db)
	if err != nil {
		return err
	}
	count := func(into *int, query string, args ...any) {
		err = cmp.Or(err, db.QueryRowContext(ctx, p.source.Qualify(`SELECT count(*) FROM `+query), args...).Scan(into))
	}
	const waiting = `{deliveries} d JOIN {events} e ON e.id = d.event WHERE e.topic = $1 AND d.subscriber NOT LIKE 'outlet.%'`
	var staged int
	switch {
	case f.kind == moduleRemoved:
		gone := p.db.Unopened(f.Name)
		err = gone.Read(ctx, func(db storage.DBTX) error {
			table, err := stagedTable(ctx, gone, db)
			return cmp.Or(err, db.QueryRowContext(ctx, gone.Qualify(`SELECT (SELECT count(*) FROM {deliveries}), (SELECT count(*) FROM {timers}),
				(SELECT count(*) FROM `+table+`)`)).Scan(&f.Events, &f.Timers, &staged), flow.CountOpen(ctx, gone, db, "", &f.Runs))
		})
	case f.Module != p.Module():
	case f.kind == topicRemoved:
		count(&f.Events, waiting, topic)
		count(&staged, staging+` WHERE topic = $1`, topic)
		count(&f.Timers, `{timers} WHERE topic = $1`, topic)
		err = cmp.Or(err, flow.CountOpen(ctx, p.source, db, strings.TrimPrefix(f.subject, p.Module()+"."), &f.Runs))
		if f.Runs > 0 {
			f.Change, f.Remedy = "the flow is gone, so its runs would never end", "Keep the flow without starting it, until holon flows ls shows no open run."
		}
	case f.kind == handlerRemoved, f.kind == handlerMoved:
		count(&f.Events, waiting+` AND d.subscriber = $2`, topic, f.subscriber)
		count(&staged, staging+` WHERE topic = $1`, topic)
	case f.kind == eventChanged:
		err = errors.Join(
			p.countUnreadable(ctx, db, f, &f.Events, `SELECT data, cause FROM {events} WHERE id IN (SELECT d.event FROM `+waiting+`)`, topic),
			p.countUnreadable(ctx, db, f, &staged, `SELECT data, cause FROM `+staging+` WHERE topic = $1`, topic),
			p.countUnreadable(ctx, db, f, &f.Timers, `SELECT data, '' FROM {timers} WHERE topic = $1`, topic))
	case f.kind == replyChanged && p.replyTable != "":
		if found, err := p.source.HasTable(ctx, db, p.replyTable); !found {
			return err
		}
		err = p.countUnreadable(ctx, db, f, &f.Replies, `SELECT answer, '' FROM {`+p.replyTable+`} WHERE created_at >= $1`, time.Now().Add(-idempotency.TTL).UnixMicro())
	case f.kind == keyChanged:
		return p.countRekeyed(ctx, db, f, topic)
	}
	if f.Events += staged; f.hasWork() && f.kind != handlerMoved {
		f.Level = Refused
	}
	return err
}

// checkFlows adds a finding for each flow whose code would park open runs.
func (p *storePlan) checkFlows(ctx context.Context) error {
	return p.source.Read(ctx, func(db storage.DBTX) error {
		return p.Flows.Check(ctx, p.source, db, func(run flow.State) {
			if i := slices.IndexFunc(p.findings, func(f Finding) bool { return f.Name == run.Flow+":steps" }); i >= 0 {
				p.findings[i].Runs++
				return
			}
			p.findings = append(p.findings, Finding{Name: run.Flow + ":steps", Level: Unsafe, Module: p.Module(), Runs: 1,
				Change: fmt.Sprintf("this code would park runs such as %q: %s", run.Key, run.Problem),
				Remedy: "Give the changed flow a new name, and keep the old one until its runs have ended."})
		})
	})
}

// stagedTable returns the table of staged events for a FROM clause. SQLite and the schemas of earlier releases get an empty substitute.
func stagedTable(ctx context.Context, data storage.Unopened, db storage.DBTX) (string, error) {
	if found, err := data.HasTable(ctx, db, "holon_staged"); !found {
		return `(SELECT * FROM {events} LIMIT 0) AS staged`, err
	}
	return `{holon_staged}`, nil
}

// countUnreadable counts the payloads that would lose one of the finding's fields. The query returns each with its cause.
func (p *storePlan) countUnreadable(ctx context.Context, db storage.DBTX, f *Finding, count *int, query string, arg any) error {
	t, e := p.own.declared.types[f.subject], new(events.Event)
	removed := slices.Clone(p.last.Removed[f.subject])
	if !p.goesBack() {
		removed = append(removed, f.paths...)
	}
	return forEachRow(ctx, db, p.source.Qualify(query), []any{arg}, []any{&e.Data, &e.Cause}, func() {
		err := payload.Read(e.Data, reflect.New(t).Interface(), shape.Origin{Removed: removed, IsForeign: e.IsFromInlet()})
		mismatch, ok := errors.AsType[*shape.MismatchError](err)
		if !ok && err != nil && f.kind == eventChanged && f.Fails() { // as for a fraction in a field that is now an integer
			*count++
		}
		// The table of replies has those of other methods too.
		if !ok || f.kind == replyChanged && len(without(shape.Names(f.paths), mismatch.Fields)) == len(f.paths) {
			return
		}
		if *count++; !f.Fails() {
			found := fieldFinding(f.kind, f.subject, mismatch.Fields, t.String())
			f.Name, f.Level, f.Change, f.Remedy = found.Name, found.Level, found.Change, found.Remedy
		}
	})
}

// countRekeyed counts the timers whose key changes. That is refused if two would get the same key, or if a replica still uses the old keys.
func (p *storePlan) countRekeyed(ctx context.Context, db storage.DBTX, f *Finding, storedAs string) error {
	keys, err := newTimerKeys(ctx, p.source, db, p.next, f.subject, storedAs)
	var replicas []string
	if f.Timers = len(keys.changes) + keys.collisions; err == nil && f.Timers > 0 && p.db.Shared() {
		replicas, err = otherReplicas(ctx, p.source, db, p.own.declared)
	}
	switch {
	case keys.collisions > 0:
		f.Level, f.Timers, f.Change = Refused, keys.collisions, "the topic's Key gives several timers the same key, so Cancel would miss them"
		f.Remedy = "Choose a key that tells them apart, or let them fire first."
	case replicas != nil:
		f.Level, f.Change = Refused, "the topic's Key gives other keys, so Cancel would miss timers while "+strings.Join(replicas, ", ")+" has the old one"
	case f.Timers > 0:
		f.Level = Unsafe
	}
	return err
}

// rename gives the data the module's name.
func (p *storePlan) rename(ctx context.Context) error {
	return p.source.Rename(ctx, p.owner, func(tx storage.DBTX) error {
		const hasPrefix, withNewPrefix = `substr(NAME, 1, length(CAST($1 AS text))) = $1`, `CAST($2 AS text) || substr(NAME, length(CAST($1 AS text)) + 1)`
		ofTopics := strings.ReplaceAll(` SET topic = `+withNewPrefix+` WHERE `+hasPrefix, "NAME", "topic")
		statements := []string{`UPDATE {events}` + ofTopics, `UPDATE {timers}` + ofTopics}
		if found, _ := p.source.HasTable(ctx, tx, "holon_staged"); found {
			statements = append(statements, `UPDATE {holon_staged}`+ofTopics)
		}
		if found, _ := p.source.HasTable(ctx, tx, p.replyTable); found { // a copy, because the author may or may not have renamed the operations
			statements = append(statements, strings.ReplaceAll(`INSERT INTO {`+p.replyTable+`} (subject, operation, key, fingerprint, answer, created_at)
				SELECT subject, `+withNewPrefix+`, key, fingerprint, answer, created_at FROM {`+p.replyTable+`} WHERE `+hasPrefix+` ON CONFLICT DO NOTHING`, "NAME", "operation"))
		}
		for _, statement := range statements {
			if _, err := tx.ExecContext(ctx, p.source.Qualify(statement), p.owner+".", p.Module()+"."); err != nil {
				return fmt.Errorf("rename the topics of module %s: %w", p.owner, err)
			}
		}
		return nil
	})
}
