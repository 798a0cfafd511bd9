package release

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/encoding/shape"
)

// binary describes the running release, as one module's database sees it.
type binary struct {
	module, version string
	declared        *Declarations
	schedules       map[string]string
	// id identifies the release in record.Releases. digest is the value for record.digest.
	id, digest string
}

// identify sets the id and the digest. settings are what else a start must look at if it changes.
func (b *binary) identify(settings ...any) {
	b.id = shape.Digest([]any{b.declared.digest, b.declared.details, b.version})
	b.digest = shape.Digest([]any{b.id, b.module, b.schedules, b.brokers(), settings})
}

func (b *binary) brokers() Brokers { return b.declared.Modules[b.module].brokers }

// keepEarlierID gives the release the id under which it has started with release 0.5 of holon, if it has. So an upgrade of holon alone
// keeps the release's place in the order of releases.
func (b *binary) keepEarlierID(last *record) {
	if id := shape.Digest([]string{b.declared.digest, b.version}); slices.Contains(last.Releases, id) {
		b.id = id
	}
}

// storePlan is what a start would do to one module's database.
type storePlan struct {
	*Store
	own binary
	// source is where the data is, and owner is the module that it says it belongs to. Before a rename, they differ from the module.
	// owner is empty if there is no data yet.
	source migrate.Unopened
	owner  string
	// last is nil if the database has no record. invalid is the result of validating the database under the module's own name.
	last, next *record
	invalid    error
	// isLeftAlone is true for a schema that another program has created. It gets no record.
	isLeftAlone bool

	findings  []Finding
	pending   []migrate.Migration
	handovers []migrate.Handover
	upgrade   *migrate.Upgrade
}

// read reads the owner and the record of a database.
func (p *storePlan) read(ctx context.Context, from migrate.Unopened) func(sqlconn.DBTX) error {
	return func(db sqlconn.DBTX) (err error) {
		p.last, err = readRecord(ctx, from, db, p.own.digest)
		if err != nil {
			return err
		}
		p.source = from
		if p.isUnchanged() {
			p.owner = p.Module()
			return nil
		}
		p.owner, err = from.Owner(ctx, db)
		return err
	}
}

func (p *storePlan) isUnchanged() bool { return p.last != nil && p.last.digest == p.own.digest }

// isHeirOf reports whether the module inherits the data of a module with the given name, whose record has been read. That is so for its
// own name, its former name, and the name that a later release has given it, even if that release's start has failed.
func (p *storePlan) isHeirOf(name string) bool {
	formerName := p.own.declared.Modules[p.Module()].RenamedFrom
	if name == p.Module() || name == formerName {
		return true
	}
	if p.last == nil {
		return false
	}
	isLaterName := p.last.declared.Modules[name].RenamedFrom == p.Module()
	hasSavedRecord := p.last.Module == p.Module()
	return isLaterName || hasSavedRecord
}

func (p *storePlan) goesBack() bool { return p.last != nil && p.last.isBefore(p.own.id) }

// lastName returns the name that a module, or a name that begins with a module, had in the last release.
func (p *storePlan) lastName(name string) string {
	return renamingBetween(p.own.declared, p.last.declared).apply(name)
}

func (p *storePlan) lastTopic(topic string) topicDeclaration {
	return p.last.declared.Topics[p.lastName(topic)]
}

// selectStored selects the work of one of the module's topics, whose stored name differs before a rename. subscriber is one of the last
// release, or empty.
func (p *storePlan) selectStored(topic, subscriber string) storedwork.Selection {
	topic = p.owner + strings.TrimPrefix(topic, p.Module())
	return storedwork.Selection{Topic: topic, Subscriber: p.last.storedSubscriber(topic, subscriber)}
}

func (p *storePlan) refuse(name, remedy, format string, args ...any) {
	p.findings = append(p.findings, Finding{Name: name, Level: Refused, Module: p.Module(), Change: fmt.Sprintf(format, args...), Remedy: remedy})
}

// compare sets the findings and the next record.
func (p *storePlan) compare(ctx context.Context, accepted []string) error {
	last := cmp.Or(p.last, &record{declared: new(Declarations)})
	p.own.keepEarlierID(last)
	findings := compareWithMoves(last.declared, p.own.declared, last.movesKnownTo(p.own.id))
	p.next = last.successor(p.own, findings, accepted)
	p.next.FormerNames = p.formerNames(last)
	p.changeTenants(last)
	if err := checkPrefix(ctx, p); err != nil {
		return err
	}
	if p.last == nil {
		return nil
	}
	if last.HasDetails { // an upgrade of holon alone must start, and such events only go on waiting
		findings = append(findings, p.topicsWithLaterFields(findings)...)
	}
	findings = append(findings, last.Brokers.goneIn(p.own.brokers(), p.Module())...)
	err := p.readWork(ctx, func(c workCounter) error {
		if err := c.judgeAndReport(ctx, findings); err != nil {
			return err
		}
		_ = keyJudge{c}.reportUnexplained(ctx, p.unrecordedFlows()) // it only warns, so a damaged run must not stop the start
		if err := c.reportTenantChange(ctx); err != nil {
			return err
		}
		return valueJudge{c}.reportMissing(ctx)
	})
	p.reportRenamedSchedules()
	return err
}

// unrecordedFlows returns the module's flows if the last record lacks their keys.
func (p *storePlan) unrecordedFlows() []string {
	return slices.DeleteFunc(slices.Clone(p.topics), func(topic string) bool { return p.last.HasDetails || !p.own.declared.isFlow(topic) })
}

// formerNames returns the other names that the module has had, in order.
func (p *storePlan) formerNames(last *record) []string {
	names := slices.Concat(last.FormerNames, []string{p.owner, last.Module})
	slices.Sort(names)
	return without(slices.Compact(names), []string{p.Module(), ""})
}

// topicsWithLaterFields returns a finding without a level for each topic whose waiting events may not fit, and that has no such finding
// yet. A later release may have left events with other fields, although the last one had the same as this.
func (p *storePlan) topicsWithLaterFields(known []Finding) (findings []Finding) {
	for _, topic := range p.topics {
		removed := p.last.Removed[topic]
		isKnown := slices.ContainsFunc(known, func(f Finding) bool { return f.kind == eventChanged && f.subject == topic })
		if len(removed) == 0 || isKnown {
			continue
		}
		if shape.JSON.MayLack(p.own.declared.types[topic], removed) {
			findings = append(findings, Finding{Module: p.Module(), kind: eventChanged, subject: topic})
		}
	}
	return findings
}

// checkWork adds what only the command check looks for: undeclared context values, events without a tenant, and the keys of functions that
// look unchanged.
func (p *storePlan) checkWork(ctx context.Context) error {
	if p.last == nil || p.next == nil {
		return nil
	}
	return p.readWork(ctx, func(c workCounter) error {
		return cmp.Or(keyJudge{c}.reportUnexplained(ctx, p.topics), valueJudge{c}.reportUndeclared(ctx), c.reportEventsWithoutTenant(ctx))
	})
}

// readWork calls fn with a connection to the data.
func (p *storePlan) readWork(ctx context.Context, fn func(workCounter) error) error {
	err := p.source.Read(ctx, func(db sqlconn.DBTX) error { return fn(workCounter{plan: p, conn: db}) })
	if err != nil {
		return fmt.Errorf("count the waiting work of module %s: %w", p.Module(), err)
	}
	return nil
}

// report adds a judged finding to the plan, unless it has turned out not to matter. A release that goes back is judged more mildly.
func (p *storePlan) report(f Finding) {
	if f.Level == "" {
		return
	}
	if p.goesBack() {
		mattersOnlyWithWork := f.Fails() || f.paths != nil
		if mattersOnlyWithWork && !f.hasWork() {
			return
		}
		if f.Fails() && !f.stopsGoingBack() {
			f.Level = Unsafe
			f.Remedy = "That work waits until the later release runs again."
		}
	}
	p.findings = append(p.findings, f)
}

// reportRenamedSchedules adds a finding for each new schedule that takes the rows of one in the last release.
func (p *storePlan) reportRenamedSchedules() {
	hadRows := make(map[string]bool)
	for _, s := range p.last.Schedules {
		hadRows[s.StoredAs] = true
	}
	for _, name := range sortedKeys(p.next.Schedules) {
		_, existed := p.last.Schedules[name]
		if !existed && hadRows[p.next.Schedules[name].StoredAs] {
			p.findings = append(p.findings, Finding{Name: name, Level: Handled, Module: p.Module(), Change: "the schedule continues one that had another name"})
		}
	}
}

// checkFlows adds the findings of flows whose code does not fit their stored runs.
func (p *storePlan) checkFlows(ctx context.Context) error {
	next := cmp.Or(p.next, &record{declared: p.own.declared}) // a release that is refused has no next record
	return p.source.Read(ctx, func(db sqlconn.DBTX) error {
		return flow.Check{
			Store: p.Flows, Data: p.source, DB: db, Release: next.number(), RenamedModules: next.renamedModules(), Report: p.reportRun,
		}.Run(ctx)
	})
}

// reportRun counts a run in its finding. The first run adds that finding.
func (p *storePlan) reportRun(run flow.Obstacle) {
	i := slices.IndexFunc(p.findings, func(f Finding) bool { return f.Name == run.Name })
	if i < 0 {
		i = len(p.findings)
		p.findings = append(p.findings, Finding{Name: run.Name, Level: Unsafe, Module: p.Module(), Change: run.Change, Remedy: run.Remedy})
	}
	if !run.HasEnded {
		p.findings[i].Runs++
	}
}

// rename gives the data the module's name.
func (p *storePlan) rename(ctx context.Context) error {
	return p.source.Rename(ctx, p.owner, func(tx sqlconn.DBTX) error {
		return p.work.rekey(ctx, storedwork.In(p.source, tx), p.owner, p.Module())
	})
}
