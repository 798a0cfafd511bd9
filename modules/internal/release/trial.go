package release

import (
	"context"
	"math"
	"slices"
	"strings"

	"holon/modules/storage"
)

// maxTrialBytes limits the rows that a start copies on PostgreSQL to try migrations. The copy fills the server's disk, and nobody has asked for it.
const maxTrialBytes = 4 << 30

// tryMigrations runs pending migrations on copies. A check tries all of them with the real rows.
//
// A start does so only if one step may put some data beyond the reach of the release before, and another step may fail. Otherwise it tries
// only the migrations that may need a mark and have none.
func tryMigrations(ctx context.Context, plans []*storePlan, accept []string, isCheck bool) error {
	var trials []migrationTrial
	for _, p := range plans {
		trials = append(trials, migrationTrial{p})
	}
	options := trialOptions{isCheck: isCheck, withRows: isCheck || mayStrandData(trials), accept: accept}
	for _, t := range trials {
		t.reportMarks()
		if !t.isNeeded(options) {
			continue
		}
		if err := t.run(ctx, options); err != nil {
			return err
		}
	}
	return nil
}

// mayStrandData reports whether a start could fail after a step that locks the release before out, so that neither release could run.
func mayStrandData(trials []migrationTrial) bool {
	steps := 0
	for _, t := range trials {
		steps += t.steps()
	}
	return steps > 1 && slices.ContainsFunc(trials, migrationTrial.mayLockOutLastRelease)
}

// trialOptions apply to the trials of all databases.
type trialOptions struct {
	isCheck bool
	// withRows is false if a trial on empty tables is enough.
	withRows bool
	// accept is the setting accept.
	accept []string
}

func (o trialOptions) accepts(findingName string) bool {
	return slices.Contains(o.accept, findingName) || slices.Contains(o.accept, AcceptAll)
}

// maxBytes returns the value for [storage.Trial.MaxBytes].
func (o trialOptions) maxBytes() int64 {
	switch {
	case o.isCheck:
		return math.MaxInt64
	case o.withRows:
		return maxTrialBytes
	default:
		return 0
	}
}

// migrationTrial judges the pending migrations and handovers of one database, and adds its findings to the plan.
type migrationTrial struct{ plan *storePlan }

func (t migrationTrial) findingName() string { return t.plan.Module() + ":migrations" }

// steps counts the changes that opening the database would commit one by one.
func (t migrationTrial) steps() int { return len(t.plan.pending) + len(t.plan.handovers) }

func (t migrationTrial) hasData() bool { return t.plan.owner != "" }

// mayLockOutLastRelease reports whether a step may put data beyond the reach of the release before.
func (t migrationTrial) mayLockOutLastRelease() bool {
	if len(t.plan.handovers) > 0 {
		return true
	}
	mayBreak := func(m storage.Migration) bool { return m.Breaks || m.MayRemove }
	return t.hasData() && slices.ContainsFunc(t.plan.pending, mayBreak)
}

// unmarked returns the names of the pending migrations that may remove something, and have neither mark.
func (t migrationTrial) unmarked() (names []string) {
	for _, m := range t.plan.pending {
		if m.MayRemove && !m.Decided {
			names = append(names, m.Name)
		}
	}
	return names
}

// mayLackMark reports whether an unmarked migration may break the release before. One that is marked as breaking covers the others.
func (t migrationTrial) mayLackMark() bool {
	isMarkedAsBreaking := func(m storage.Migration) bool { return m.Breaks }
	if slices.ContainsFunc(t.plan.pending, isMarkedAsBreaking) {
		return false
	}
	return len(t.unmarked()) > 0
}

// reportMarks adds a finding for each migration that is marked as breaking the release before.
func (t migrationTrial) reportMarks() {
	if !t.hasData() {
		return
	}
	for _, m := range t.plan.pending {
		if m.Breaks {
			t.report(Handled, m.Name+" breaks the release before: its nodes of the module must stop, and it cannot come back", "")
		}
	}
}

func (t migrationTrial) isNeeded(o trialOptions) bool {
	switch {
	case t.steps() == 0:
		return false
	case o.isCheck:
		return true
	case o.accepts(t.findingName()):
		return false
	case o.withRows:
		return true
	default:
		return t.hasData() && t.mayLackMark()
	}
}

// run tries the steps on a copy, and reports the result as a finding. It returns an error only if ctx has ended.
func (t migrationTrial) run(ctx context.Context, o trialOptions) error {
	p := t.plan
	p.trial.MaxBytes = o.maxBytes()
	err := p.source.Try(ctx, &p.trial, p.pending, p.handovers)
	switch {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil:
		t.report(Refused, "a migration fails on a copy of the data: "+err.Error(), "Correct the migration or the rows that it fails on.")
	case p.trial.Broken != nil && t.mayLackMark():
		t.reportMissingMark()
	case t.fellShort(o):
		t.report(Unsafe, "the migrations could not be tried on the real data: "+p.trial.Incomplete, "Try them on a restored backup.")
	}
	return nil
}

// fellShort reports whether the trial lacked rows that it needed, or did not run at all.
func (t migrationTrial) fellShort(o trialOptions) bool {
	if t.plan.trial.Incomplete == "" {
		return false
	}
	hasRun := t.plan.trial.Took > 0
	return o.withRows || !hasRun
}

func (t migrationTrial) reportMissingMark() {
	level := Refused
	if t.plan.last == nil { // the data is from a release of holon that asked for no mark
		level = Unsafe
	}
	names := strings.Join(t.unmarked(), " or ")
	effects := strings.Join(t.plan.trial.Broken, " and ")
	t.report(level, names+" "+effects+", which the release before may need",
		`Add the line "-- +holon breaks older releases" to it, or "-- +holon keeps older releases" if the release before works without that.`)
}

func (t migrationTrial) report(level Level, change, remedy string) {
	finding := Finding{Name: t.findingName(), Level: level, Module: t.plan.Module(), Change: change, Remedy: remedy}
	t.plan.findings = append(t.plan.findings, finding)
}
