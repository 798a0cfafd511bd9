package release

import (
	"context"
	"errors"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
)

// handoverPlanner plans the tables that the module receiver takes from the module giver. plan belongs to one of the two.
type handoverPlanner struct {
	boundaries      boundaries
	plan            *storePlan
	receiver, giver string
	// giverPlan is nil if the giver is not on this node. target is the receiver's data.
	giverPlan *storePlan
	target    migrate.Unopened
	// pending collects the tables whose rows are yet to be copied.
	pending migrate.Handover
}

// planHandover adds a handover, or the reasons against it, to a plan.
func planHandover(ctx context.Context, b boundaries, p *storePlan, receiver, giver string) error {
	h := &handoverPlanner{
		boundaries: b, plan: p, receiver: receiver, giver: giver, giverPlan: b.planOf(giver),
		target: p.db.Unopened(receiver), pending: migrate.Handover{From: p.db.Unopened(giver)},
	}
	if h.isForReceiver() {
		h.target = p.source
	}
	if h.giverPlan != nil && h.giverPlan.db.Shared() == p.db.Shared() {
		h.pending.From = h.giverPlan.source
	}
	for _, table := range b.declared.Modules[receiver].Tables[giver] {
		if err := h.planTable(ctx, table); err != nil {
			return err
		}
	}
	if h.pending.Tables != nil {
		h.addPending()
	}
	return nil
}

func (h *handoverPlanner) isForReceiver() bool { return h.plan.Module() == h.receiver }

// findingName returns the name of the findings about a table.
func (h *handoverPlanner) findingName(table string) string { return h.giver + ":" + table }

// handoverOf returns the handover of a single table.
func (h *handoverPlanner) handoverOf(table string) migrate.Handover {
	return migrate.Handover{From: h.pending.From, Tables: []string{table}}
}

// planTable finds out how far the handover of a table has come, and decides what is left to do.
func (h *handoverPlanner) planTable(ctx context.Context, table string) error {
	handover := h.handoverOf(table)
	given, inspectErr := inspectGivenTable(ctx, handover)
	isDone, doneErr := handover.IsDone(ctx, h.target)
	if err := errors.Join(inspectErr, doneErr); err != nil {
		return err
	}
	name := h.findingName(table)
	switch {
	case isDone:
		if given.isOwned && !given.isLockedOut {
			h.plan.refuse(name, "Copy the rows by hand.", "module %s has taken the table before, so the rows that %s has now would stay behind", h.receiver, h.giver)
		}
	case !h.isForReceiver():
		if given.isOwned {
			h.plan.refuse(name, together(h.giver, h.receiver), "module %s has not taken the table yet", h.receiver)
		}
	case !given.isOwned && !given.isLockedOut:
		if h.hasBelongedToGiver(table) {
			h.plan.refuse(name, together(h.giver, h.receiver), "module %s would get no rows, because there is no table %s of module %s here", h.receiver, table, h.giver)
		}
	default:
		h.takeRows(table)
	}
	return nil
}

// hasBelongedToGiver reports whether the giver has had the table in the last release on this node.
func (h *handoverPlanner) hasBelongedToGiver(table string) bool {
	last := h.boundaries.lastDeclarations()
	return last != nil && last.has(h.giver) && !last.takes(h.giver, table)
}

// takeRows adds a table to the pending ones, if its rows can be copied in this release.
func (h *handoverPlanner) takeRows(table string) {
	p := h.plan
	name := h.findingName(table)
	if h.giverPlan != nil && h.giverPlan.source.Module != h.giver {
		p.refuse(name, "Hand it over in a later release.", "module %s changes its name in the release that hands the table over", h.giver)
		return
	}
	if slices.ContainsFunc(p.handovers, func(other migrate.Handover) bool { return slices.Contains(other.Tables, table) }) {
		p.refuse(name, "Rename one of the tables in an earlier release.", "module %s takes another table of that name, so these rows would stay behind", h.receiver)
		return
	}
	h.pending.Tables = append(h.pending.Tables, table) // also if the refusal is accepted, because the giver may drop the table
	if h.handoverOf(table).IsUsedBy(p.pending) {
		p.refuse(name, "First deploy a release that only creates and takes the table.", "a migration of module %s works on the table's rows before they are copied", h.receiver)
	}
}

// addPending adds the pending handover to the plan.
func (h *handoverPlanner) addPending() {
	p := h.plan
	name := h.findingName(h.pending.Tables[0])
	p.handovers = append(p.handovers, h.pending)
	for _, other := range h.boundaries.plans {
		giverAlsoTakes := other == h.giverPlan && len(other.handovers) > 0
		receiverAlsoGives := slices.ContainsFunc(other.handovers, func(taken migrate.Handover) bool { return taken.From.Module == h.receiver })
		if giverAlsoTakes || receiverAlsoGives { // each would have to open before the other
			p.refuse(name, "Use one release for each direction.", "a module both takes and gives tables")
		}
	}
	change := "module " + h.receiver + " takes the rows of " + strings.Join(h.pending.Tables, ", ") +
		": the nodes of " + h.giver + " must stop, and the release before cannot come back"
	p.findings = append(p.findings, Finding{Name: name, Level: Handled, Module: h.receiver, Change: change, StopsOlderNodes: true})
}

// givenTable describes a table in the database of the module that hands it over. Both fields are false if there is no such table.
type givenTable struct {
	// isOwned is true if the release that has last run on that database still used the table. isLockedOut is true if a handover has begun.
	isOwned, isLockedOut bool
}

func inspectGivenTable(ctx context.Context, h migrate.Handover) (t givenTable, err error) {
	err = h.From.Read(ctx, func(db sqlconn.DBTX) error {
		found, err := h.From.HasTable(ctx, db, h.Tables[0])
		if !found {
			return err
		}
		t.isOwned, err = ownsTable(ctx, h.From, db, h.Tables[0])
		if err != nil {
			return err
		}
		t.isLockedOut, err = h.HasBegun(ctx, db)
		return err
	})
	return t, err
}

// ownsTable reports whether the release that has last run on some data still used one of its tables.
func ownsTable(ctx context.Context, data migrate.Unopened, db sqlconn.DBTX, table string) (bool, error) {
	r, err := readRecord(ctx, data, db, "")
	if err != nil {
		return false, err
	}
	if r != nil {
		return !r.declared.takes(r.Module, table), nil
	}
	if keepsRecords, err := data.HasTable(ctx, db, recordTable); !keepsRecords {
		return true, err
	}
	var hasRows bool // another node may be creating the database
	err = db.QueryRowContext(ctx, data.Qualify(`SELECT EXISTS (SELECT 1 FROM {"`+table+`"})`)).Scan(&hasRows)
	return hasRows, err
}
