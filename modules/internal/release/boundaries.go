package release

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/modules/storage"
)

// boundaries finds the data that a node's modules inherit: that of a module's former name, and the tables that they take from other modules.
type boundaries struct {
	plans    []*storePlan
	declared *Declarations
}

func (b boundaries) planOf(module string) *storePlan {
	if i := slices.IndexFunc(b.plans, func(p *storePlan) bool { return p.Module() == module }); i >= 0 {
		return b.plans[i]
	}
	return nil
}

// lastDeclarations returns what the last release on this node has declared, or nil if no database has a record that differs.
func (b boundaries) lastDeclarations() *Declarations {
	for _, p := range b.plans {
		if p.last != nil && !p.isUnchanged() {
			return p.last.declared
		}
	}
	return nil
}

// findFormerData points a plan at the data that its module has under another name. It refuses to start a module with an empty database
// beside the data of its predecessor.
func (b boundaries) findFormerData(ctx context.Context, p *storePlan) error {
	module, former := p.Module(), b.declared.Modules[p.Module()].RenamedFrom
	if p.owner != "" && former == "" {
		return nil
	}
	neighbors, err := p.data.Neighbors(ctx)
	if err != nil || p.owner != "" {
		if slices.Contains(neighbors, former) {
			p.refuse(module+":data", "Move one of the two away. If a backup of the old name was restored, move the data of "+module+" away.",
				"both %s and its former name %s have data", module, former)
		}
		return err
	}
	last := b.lastDeclarations()
	for _, name := range slices.DeleteFunc(neighbors, b.declared.has) {
		orphan, shared := storePlan{Store: p.Store, own: binary{declared: b.declared}}, []string(nil)
		data := p.db.Unopened(name)
		err := data.Read(ctx, func(db storage.DBTX) error {
			for _, table := range without(p.data.Tables(), b.declared.Modules[module].Tables[name]) {
				if found, _ := data.HasTable(ctx, db, table); found { // the next statement reports an error
					shared = append(shared, table)
				}
			}
			return orphan.read(ctx, data)(db)
		})
		switch {
		case err != nil && name == former:
			return err
		case orphan.owner == "" || err != nil:
		case orphan.owner == name && orphan.isHeirOf(name), name == former && orphan.owner == module:
			p.source, p.owner, p.last = orphan.source, orphan.owner, orphan.last
			return nil
		case shared != nil && orphan.owner == name && (last == nil || last.has(name)):
			p.refuse(module+":data", fmt.Sprintf("If the module was renamed, declare modules.RenamedFrom(%q). If it only takes tables, declare modules.TakeTables.", name),
				"module %s would start empty, although module %s is gone and has left the table %s", module, name, strings.Join(shared, ", "))
		}
	}
	if last != nil && last.has(former) && !last.has(module) {
		p.refuse(module+":data", "Start it where module "+former+" has run, with the same database.", "module %s would start empty, because the data of %s is not here", module, former)
	}
	return nil
}

// findHandovers sets the tables that a plan's module has yet to take. It refuses to give away a table that nobody has taken, and to take a
// handler whose record of handled events is out of reach.
func (b boundaries) findHandovers(ctx context.Context, p *storePlan) error {
	if p.isUnchanged() {
		return nil
	}
	for _, receiver := range sortedKeys(b.declared.Modules) {
		for _, giver := range sortedKeys(b.declared.Modules[receiver].Tables) {
			if receiver != p.Module() && (giver != p.Module() || b.planOf(receiver) != nil) {
				continue
			}
			if err := b.planHandover(ctx, p, receiver, giver); err != nil {
				return fmt.Errorf("find the tables that module %s takes from %s: %w", receiver, giver, err)
			}
		}
	}
	for _, f := range p.findings {
		from := moduleOf(f.subscriber)
		if f.kind != handlerMoved || moduleOf(f.successor) != p.Module() || b.planOf(from) != nil || slices.Contains(p.next.FormerNames, from) || p.goesBack() {
			continue
		}
		isVisible := false
		if err := p.db.Unopened(from).Read(ctx, func(storage.DBTX) error { isVisible = true; return nil }); err != nil {
			return err
		} else if !isVisible {
			p.refuse(f.Name, together(p.Module(), from), "module %s cannot find out which events %s has handled", p.Module(), f.subscriber)
		}
	}
	return nil
}

func together(a, b string) string {
	return "Deploy this release with " + a + " and " + b + " on one node, and in one PostgreSQL database or both on SQLite."
}

func (b boundaries) planHandover(ctx context.Context, p *storePlan, receiver, giver string) error {
	pending, to, last := storage.Handover{From: p.db.Unopened(giver)}, p.db.Unopened(receiver), b.lastDeclarations()
	if receiver == p.Module() {
		to = p.source
	}
	giverPlan := b.planOf(giver)
	if giverPlan != nil && giverPlan.db.Shared() == p.db.Shared() {
		pending.From = giverPlan.source
	}
	for _, table := range b.declared.Modules[receiver].Tables[giver] {
		h, name := storage.Handover{From: pending.From, Tables: []string{table}}, giver+":"+table
		t, err := inspectGivenTable(ctx, h)
		isDone, doneErr := h.IsDone(ctx, to)
		switch {
		case err != nil || doneErr != nil:
			return errors.Join(err, doneErr)
		case isDone && t.isOwned && !t.isLockedOut:
			p.refuse(name, "Copy the rows by hand.", "module %s has taken the table before, so the rows that %s has now would stay behind", receiver, giver)
		case isDone:
		case t.isOwned && receiver != p.Module():
			p.refuse(name, together(giver, receiver), "module %s has not taken the table yet", receiver)
		case receiver != p.Module():
		case !t.isOwned && !t.isLockedOut:
			if last != nil && last.has(giver) && !last.takes(giver, table) {
				p.refuse(name, together(giver, receiver), "module %s would get no rows, because there is no table %s of module %s here", receiver, table, giver)
			}
		case giverPlan != nil && giverPlan.source.Module != giver:
			p.refuse(name, "Hand it over in a later release.", "module %s changes its name in the release that hands the table over", giver)
		case slices.ContainsFunc(p.handovers, func(other storage.Handover) bool { return slices.Contains(other.Tables, table) }):
			p.refuse(name, "Rename one of the tables in an earlier release.", "module %s takes another table of that name, so these rows would stay behind", receiver)
		default:
			pending.Tables = append(pending.Tables, table) // also if one of these refusals is accepted, because the giver may drop the table
			if giverPlan != nil && h.IsChangedBy(giverPlan.pending) {
				p.refuse(name, "Hand it over in a later release.", "a migration of module %s changes the table after its rows are copied", giver)
			} else if h.IsUsedBy(p.pending) {
				p.refuse(name, "First deploy a release that only creates and takes the table.", "a migration of module %s works on the table's rows before they are copied", receiver)
			}
		}
	}
	if pending.Tables == nil {
		return nil
	}
	p.handovers = append(p.handovers, pending)
	for _, other := range b.plans { // each would have to open before the other
		if len(other.handovers) > 0 && (other == giverPlan || slices.ContainsFunc(other.handovers, func(h storage.Handover) bool { return h.From.Module == receiver })) {
			p.refuse(giver+":"+pending.Tables[0], "Use one release for each direction.", "a module both takes and gives tables")
		}
	}
	p.findings = append(p.findings, Finding{Name: giver + ":" + pending.Tables[0], Level: Handled, Module: receiver, Change: "module " + receiver +
		" takes the rows of " + strings.Join(pending.Tables, ", ") + ": the nodes of " + giver + " must stop, and the release before cannot come back"})
	return nil
}

// givenTable describes a table in the database of the module that hands it over. Both fields are false if there is no such table.
type givenTable struct {
	// isOwned is true if the release that has last run on that database still used the table. isLockedOut is true if a handover has begun.
	isOwned, isLockedOut bool
}

func inspectGivenTable(ctx context.Context, h storage.Handover) (t givenTable, err error) {
	err = h.From.Read(ctx, func(db storage.DBTX) error {
		if found, err := h.From.HasTable(ctx, db, h.Tables[0]); !found {
			return err
		}
		r, err := readRecord(ctx, h.From, db, "")
		t.isOwned = r == nil || !r.declared.takes(r.Module, h.Tables[0])
		if isNew, _ := h.From.HasTable(ctx, db, recordTable); isNew && r == nil && err == nil { // another node may be creating the database
			err = db.QueryRowContext(ctx, h.From.Qualify(`SELECT EXISTS (SELECT 1 FROM {"`+h.Tables[0]+`"})`)).Scan(&t.isOwned)
		}
		if err == nil {
			t.isLockedOut, err = h.HasBegun(ctx, db)
		}
		return err
	})
	return t, err
}
