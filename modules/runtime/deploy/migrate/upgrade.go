package migrate

import (
	"context"
	"fmt"
	"slices"
	"time"

	"holon/modules/runtime/db/sqlconn"
)

// Upgrade is what opening would do to the tables of one module.
type Upgrade struct {
	Data      Unopened
	Pending   []Migration
	Handovers []Handover
	// Gives has the tables whose rows other modules take before the migrations run.
	Gives []string
	// AppliesRules is the result of [Unopened.LacksRules].
	AppliesRules bool
	// Outcome is set by [Try].
	Outcome
	hasOutcome bool
}

// Outcome is what the database has said about an [Upgrade].
type Outcome struct {
	// Took is the time of the migrations, without that of the copy.
	Took time.Duration
	// Failure is an error that the real upgrade would have too. Incomplete says why it was not tried to its end on the real rows.
	Failure    error
	Incomplete string
	// Tried counts the migrations that have run on the copy, and Changes is what they have done together.
	Tried   int
	Changes []Change
	// Removes is true if a migration takes anything away, and harmful lists those that make a Change. A later migration may undo either.
	Removes bool
	harmful []Migration
	// NeedsRules is true if only a release with the rules for portable modules may write to the file afterwards.
	NeedsRules bool
	// PolicyGaps is what [Unopened.PolicyGaps] would return after the migrations.
	PolicyGaps string
	// ChangedTables are the tables of Upgrade.Gives whose rows or columns a migration changes.
	ChangedTables []string
}

// Fail records the error of a migration. On a copy without the real rows, that proves nothing.
func (o *Outcome) Fail(err error) {
	if o.Incomplete == "" {
		o.Failure = err
	}
}

// UnmarkedChanges describes what the migrations without a mark do to the release before and to its data, and returns the worst harm.
func (o *Outcome) UnmarkedChanges() (text string, worst Harm) {
	unmarked := slices.DeleteFunc(slices.Clone(o.Changes), func(c Change) bool { return c.Migration.Decided || c.Harm == Exposes })
	worst = MayBreak
	for _, c := range unmarked {
		worst = min(worst, c.Harm)
	}
	return Describe(unmarked), worst
}

// Exposures describes how the migrations weaken row-level security, or is empty. mayLiftForce is true if no release that relies on FORCE
// can run after them.
func (o *Outcome) Exposures(mayLiftForce bool) string {
	isHarmless := func(c Change) bool { return c.Harm != Exposes || mayLiftForce && c.onlyLiftsForce }
	return Describe(slices.DeleteFunc(slices.Clone(o.Changes), isHarmless))
}

// Try runs some upgrades of one node on copies, in their order, and sets their outcomes. If maxBytes is 0, the copies have no rows.
// Otherwise it limits the rows on PostgreSQL. Try returns an error only if ctx has ended.
func Try(ctx context.Context, upgrades []*Upgrade, maxBytes int64) error {
	onPostgres := make(map[bool][]*Upgrade)
	for _, u := range upgrades {
		set := u.Data.migrations
		set.Progress.SetStep("trying the migrations on a copy", 0)
		defer set.Progress.Clear()
		u.Outcome = Outcome{}
		u.hasOutcome = true
		onPostgres[set.OnPostgres] = append(onPostgres[set.OnPostgres], u)
	}
	for _, ofEngine := range onPostgres {
		ofEngine[0].Engine().Try(ctx, ofEngine, maxBytes)
	}
	for _, u := range upgrades {
		u.excuseFilledColumns(ctx)
	}
	return ctx.Err()
}

// Engine returns the engine's handle on the data.
func (u *Upgrade) Engine() Data { return u.Data.engine }

// excuseFilledColumns lowers the harm of a new NOT NULL if the live rows show that the release before writes the column.
func (u *Upgrade) excuseFilledColumns(ctx context.Context) {
	for i, c := range u.Changes {
		if c.tightened == nil || c.Migration.Decided {
			continue
		}
		query := fmt.Sprintf(`SELECT CASE WHEN count(*) > 0 AND count(*) = count(%s) THEN 'filled' ELSE '' END FROM %s%s`,
			sqlconn.QuoteName(c.tightened.Name), u.Engine().Prefix(), sqlconn.QuoteName(c.tightened.Table))
		if result, err := u.Engine().QueryAllRows(ctx, query); err == nil && result == "filled" {
			u.Changes[i].Harm = MayBreak
			u.Changes[i].Text += " (every row has one so far)"
		}
	}
}

// Untried returns the migrations that have not run on the copy.
func (u *Upgrade) Untried() []Migration { return u.Pending[u.Tried:] }

// Guard makes Open compare the schema within the transaction of each unmarked migration on PostgreSQL, and roll a harmful one back. That
// covers what no copy has shown. It leaves out a migration whose changes the caller has seen in the outcome.
func (u *Upgrade) Guard() {
	set := u.Data.migrations
	set.Guarded = nil
	for _, m := range u.Pending {
		if !m.Decided && !slices.Contains(u.harmful, m) && u.canGuard(m) {
			set.Guarded = append(set.Guarded, m.Name)
		}
	}
}

// CanGuardAll reports whether each pending migration runs in a transaction that [Upgrade.Guard] can roll back.
func (u *Upgrade) CanGuardAll() bool {
	return !slices.ContainsFunc(u.Pending, func(m Migration) bool { return !u.canGuard(m) })
}

func (u *Upgrade) canGuard(m Migration) bool { return u.Data.migrations.OnPostgres && m.inTransaction }

// Unjudged returns the names of the unmarked migrations that may remove something, were not tried, and cannot be guarded.
func (u *Upgrade) Unjudged() (names []string) {
	for _, m := range u.Untried() {
		if m.MayRemove && !m.Decided && !u.canGuard(m) {
			names = append(names, m.Name)
		}
	}
	return names
}

// IsOutdated reports whether a replica is seen to have performed a part of the upgrade since it was planned. The outcome is then wrong.
func (u *Upgrade) IsOutdated(ctx context.Context) bool {
	if !u.Data.migrations.OnPostgres || !u.hasOutcome {
		return false
	}
	for _, h := range u.Handovers {
		if isDone, _ := h.IsDone(ctx, u.Data); isDone { // Open reports an error
			return true
		}
	}
	pending, err := u.Data.Pending(ctx)
	return err == nil && !slices.Equal(pending, u.Pending)
}
