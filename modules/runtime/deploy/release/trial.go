package release

import (
	"context"
	"math"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
)

// maxTrialBytes limits the rows that a start copies on PostgreSQL to try migrations. The copy fills the server's disk, and nobody has asked for it.
const maxTrialBytes = 4 << 30

// tryMigrations runs the pending migrations and handovers on copies, and adds what that shows to the plans.
//
// A check copies the real rows. A start begins with empty tables. It makes no copy if the migrations only add, and Open can guard them,
// which takes a transaction on PostgreSQL. Open cannot guard the policies of a module with tenants.
func tryMigrations(ctx context.Context, plans []*storePlan, accept []string, isCheck bool) error {
	var trials []migrationTrial
	var upgrades []*migrate.Upgrade
	for _, p := range inOpeningOrder(plans) {
		t, err := newMigrationTrial(ctx, p, plans, accept)
		if err != nil {
			return err
		}
		trials = append(trials, t)
		if t.steps() > 0 && (isCheck || !t.isAccepted) {
			upgrades = append(upgrades, t.Upgrade)
		}
	}
	mustSucceed := func() bool { return isCheck || mayStrandData(trials) }
	mayRemove := func() bool { return slices.ContainsFunc(trials, migrationTrial.hasUntriedRemoval) }
	lacksGuard := slices.ContainsFunc(trials, func(t migrationTrial) bool { return t.changesData() && (!t.CanGuardAll() || t.needsPolicies()) })
	if !mustSucceed() && (mayRemove() || lacksGuard) {
		if err := migrate.Try(ctx, upgrades, 0); err != nil {
			return err
		}
	}
	if mustSucceed() || mayRemove() {
		maxBytes := int64(maxTrialBytes)
		if isCheck {
			maxBytes = math.MaxInt64
		}
		if err := migrate.Try(ctx, upgrades, maxBytes); err != nil {
			return err
		}
	}
	for _, t := range trials {
		t.reportMarks()
		t.reportRules()
		t.reportChangedTables()
		if err := t.reportPolicyGaps(ctx); err != nil {
			return err
		}
		if !slices.Contains(upgrades, t.Upgrade) {
			continue
		}
		t.reportOutcome(mustSucceed())
		if t.needsMarks() {
			t.Guard()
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

// migrationTrial judges the pending migrations and handovers of one database.
type migrationTrial struct {
	*migrate.Upgrade
	plan *storePlan
	// isAccepted is true if the operator lets the migrations run without a trial.
	isAccepted bool
}

func newMigrationTrial(ctx context.Context, p *storePlan, all []*storePlan, accept []string) (t migrationTrial, err error) {
	p.upgrade = p.source.Upgrade(p.pending, p.handovers)
	t = migrationTrial{Upgrade: p.upgrade, plan: p}
	t.isAccepted = slices.Contains(accept, t.findingName()) || slices.Contains(accept, AcceptAll)
	t.Incomplete = "they were not tried"
	for _, receiver := range all {
		for _, h := range receiver.handovers {
			if h.From.Module == p.Module() {
				t.Gives = append(t.Gives, h.Tables...)
			}
		}
	}
	if p.owner != "" {
		t.AppliesRules, err = p.source.LacksRules(ctx)
	}
	return t, err
}

func (t migrationTrial) findingName() string { return t.plan.Module() + ":migrations" }

// steps counts the changes that opening the database would commit one by one.
func (t migrationTrial) steps() int {
	steps := len(t.Pending) + len(t.Handovers)
	if t.AppliesRules {
		steps++
	}
	return steps
}

func (t migrationTrial) changesData() bool { return t.plan.owner != "" && len(t.Pending) > 0 }

// needsPolicies reports whether this release or the one before relies on row-level security to keep its tenants apart.
func (t migrationTrial) needsPolicies() bool {
	return t.plan.db.Tenant() != "" || t.plan.db.Shared() && t.plan.dropsTenants()
}

// reportPolicyGaps refuses a release whose tenants would see each other's rows, before any migration has run.
func (t migrationTrial) reportPolicyGaps(ctx context.Context) error {
	if !t.needsPolicies() {
		return nil
	}
	p := t.plan
	gaps := t.PolicyGaps
	var err error
	if len(t.Pending) == 0 && p.owner != "" {
		err = p.source.Read(ctx, func(db sqlconn.DBTX) (err error) {
			gaps, err = t.Data.PolicyGaps(ctx, db)
			return err
		})
	}
	f := Finding{Name: p.Module() + ":policies", Level: Refused, Module: p.Module(), Change: "policies would not keep the tenants apart: " + gaps,
		Remedy: "This cannot be accepted. docs/reference/tenants.md has the rules for tables and keys.", isFinal: true}
	if p.db.Tenant() == "" {
		f.Remedy = "Keep modules.Tenant for this module, or add a migration with ALTER TABLE … FORCE ROW LEVEL SECURITY."
		f.isFinal = false
	}
	if gaps != "" {
		p.findings = append(p.findings, f)
	}
	return err
}

// isMarkedAsBreaking reports whether a migration stops the release before. That mark covers the other migrations too.
func (t migrationTrial) isMarkedAsBreaking() bool {
	return slices.ContainsFunc(t.Pending, func(m migrate.Migration) bool { return m.Breaks })
}

// needsMarks is false if the data is from an early release of holon, which has no record and asked for no marks.
func (t migrationTrial) needsMarks() bool { return t.plan.last != nil && !t.isMarkedAsBreaking() }

// mayLockOutLastRelease reports whether the author or the copy says that a step may put data beyond the reach of the release before.
func (t migrationTrial) mayLockOutLastRelease() bool {
	isMarked := func(m migrate.Migration) bool { return m.Breaks || m.Decided && m.MayRemove }
	removes := t.Removes || slices.ContainsFunc(t.Pending, isMarked)
	return len(t.Handovers) > 0 || t.AppliesRules || t.changesData() && removes
}

// hasUntriedRemoval reports whether a migration that may remove something has not run on a copy.
func (t migrationTrial) hasUntriedRemoval() bool {
	mayRemove := func(m migrate.Migration) bool { return m.MayRemove }
	return t.changesData() && !t.isAccepted && slices.ContainsFunc(t.Untried(), mayRemove)
}

// reportMarks adds a finding for each migration that is marked as breaking the release before.
func (t migrationTrial) reportMarks() {
	for _, m := range t.Pending {
		if m.Breaks && t.changesData() {
			t.plan.findings = append(t.plan.findings, Finding{Name: t.findingName(), Level: Handled, Module: t.plan.Module(), StopsOlderNodes: true,
				Change: m.Name + " breaks the release before: its nodes of the module must stop, and it cannot come back"})
		}
	}
}

// reportRules tells that the file of a portable module is converted, and whether the release before can come back.
func (t migrationTrial) reportRules() {
	if !t.AppliesRules || t.Failure != nil {
		return
	}
	f := Finding{Name: t.findingName(), Level: Handled, Module: t.plan.Module(), StopsOlderNodes: t.NeedsRules,
		Change: "the stored values and the indexes get PostgreSQL's rules"}
	if t.NeedsRules {
		f.Change += "; an index, constraint, view or trigger then needs them, so holon 0.6 cannot come back"
	}
	t.plan.findings = append(t.plan.findings, f)
}

// reportChangedTables refuses to hand over a table whose changes the new owner would miss.
func (t migrationTrial) reportChangedTables() {
	for _, table := range t.Gives {
		mayChangeUnseen := t.Incomplete != "" && migrate.Handover{Tables: []string{table}}.IsChangedBy(t.Pending)
		if mayChangeUnseen || slices.Contains(t.ChangedTables, table) {
			t.plan.refuse(t.plan.Module()+":"+table, "Hand it over in a later release.",
				"a migration of module %s changes the table after its rows are copied", t.plan.Module())
		}
	}
}

// reportOutcome leaves a failure to the real run, unless that must succeed. A copy may differ from the original, and then fail alone.
func (t migrationTrial) reportOutcome(mustSucceed bool) {
	if t.Failure != nil && (mustSucceed || t.Unjudged() != nil) {
		change, remedy := "a migration fails", "Correct the migration or the rows that it fails on."
		if t.AppliesRules && t.Tried == len(t.Pending) {
			change, remedy = "the upgrade fails", "The release before still runs on this data."
		}
		t.report(Refused, change+" on a copy of the data: "+t.Failure.Error(), remedy)
		return
	}
	t.reportExposures()
	if !t.isMarkedAsBreaking() && t.reportMissingMark() {
		return
	}
	if mustSucceed && t.Incomplete != "" {
		t.report(Unsafe, "the migrations could not be tried on the real data: "+t.Incomplete, "Try them on a restored backup.")
	}
}

// reportExposures lets a module with tenants lift FORCE, because its statements run under a second role. Those of older releases may not.
func (t migrationTrial) reportExposures() {
	hasTenants := t.plan.db.Tenant() != ""
	exposures := t.Exposures(hasTenants && t.isMarkedAsBreaking())
	if exposures == "" || !t.changesData() {
		return
	}
	remedy := "Enable and force it again at the end of the migration, with its policies."
	if hasTenants && t.Exposures(true) == "" {
		remedy = `Add the line "-- +holon breaks older releases" to it, because a release without modules.Tenant relies on FORCE.`
	}
	t.plan.refuse(t.plan.Module()+":row_security", remedy, "%s, so statements would see rows that a policy has hidden", exposures)
}

// reportMissingMark adds a finding, and returns true, if a migration needs a mark.
func (t migrationTrial) reportMissingMark() bool {
	const remedy = `Add the line "-- +holon breaks older releases" to it, ` +
		`or "-- +holon keeps older releases" if the release before works without that.`
	unjudged := t.Unjudged()
	switch changes, harm := t.UnmarkedChanges(); {
	case harm == migrate.Breaks && t.needsMarks():
		t.report(Refused, changes+", which the release before may need", remedy)
	case harm == migrate.Loses && t.needsMarks():
		t.report(Refused, changes+", so stored values may be lost", "If that is meant: "+remedy)
	case unjudged != nil && t.needsMarks():
		t.report(Refused, strings.Join(unjudged, " or ")+" may remove what the release before needs, and could not be tried: "+t.Incomplete, remedy)
	case changes != "":
		t.report(Unsafe, changes+", which may break the release before", remedy)
	default:
		return false
	}
	return true
}

func (t migrationTrial) report(level Level, change, remedy string) {
	finding := Finding{Name: t.findingName(), Level: level, Module: t.plan.Module(), Change: change, Remedy: remedy}
	t.plan.findings = append(t.plan.findings, finding)
}
