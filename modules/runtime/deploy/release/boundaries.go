package release

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/deploy/migrate"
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
	module := p.Module()
	former := b.declared.Modules[module].RenamedFrom
	hasData := p.owner != ""
	if hasData && former == "" {
		return nil
	}
	neighbors, err := p.data.Neighbors(ctx)
	if err != nil {
		return err
	}
	if hasData {
		if slices.Contains(neighbors, former) {
			p.refuse(module+":data", "Move one of the two away. If a backup of the old name was restored, move the data of "+module+" away.",
				"both %s and its former name %s have data", module, former)
		}
		return nil
	}
	for _, name := range slices.DeleteFunc(neighbors, b.declared.has) {
		if isInherited, err := b.inherit(ctx, p, name); isInherited || err != nil {
			return err
		}
	}
	last := b.lastDeclarations()
	if last != nil && last.has(former) && !last.has(module) {
		p.refuse(module+":data", "Start it where module "+former+" has run, with the same database.", "module %s would start empty, because the data of %s is not here", module, former)
	}
	return nil
}

// inherit points a plan without data at the data of a module that the program no longer has, if the plan's module is its heir. If that
// only looks likely, because the two have tables in common, it refuses the start.
func (b boundaries) inherit(ctx context.Context, p *storePlan, name string) (isInherited bool, err error) {
	module := p.Module()
	isFormerName := name == b.declared.Modules[module].RenamedFrom
	orphan, commonTables, err := b.readOrphan(ctx, p, name)
	if err != nil && isFormerName {
		return false, err
	}
	if err != nil || orphan.owner == "" {
		return false, nil
	}
	ownsItself := orphan.owner == name
	isHeir := ownsItself && orphan.isHeirOf(name)
	isHalfRenamed := isFormerName && orphan.owner == module
	if isHeir || isHalfRenamed {
		p.source = orphan.source
		p.owner = orphan.owner
		p.last = orphan.last
		return true, nil
	}
	last := b.lastDeclarations()
	mayHaveJustGone := last == nil || last.has(name)
	if commonTables != nil && ownsItself && mayHaveJustGone {
		p.refuse(module+":data", fmt.Sprintf("If the module was renamed, declare modules.RenamedFrom(%q). If it only takes tables, declare modules.TakeTables.", name),
			"module %s would start empty, although module %s is gone and has left the table %s", module, name, strings.Join(commonTables, ", "))
	}
	return false, nil
}

// readOrphan reads the owner and the record of the data with the given name. commonTables are its tables that the module of p creates too,
// without taking them.
func (b boundaries) readOrphan(ctx context.Context, p *storePlan, name string) (orphan *storePlan, commonTables []string, err error) {
	orphan = &storePlan{Store: p.Store, own: binary{declared: b.declared}}
	data := p.db.Unopened(name)
	taken := b.declared.Modules[p.Module()].Tables[name]
	err = data.Read(ctx, func(db sqlconn.DBTX) error {
		for _, table := range without(p.data.Tables(), taken) {
			if found, _ := data.HasTable(ctx, db, table); found { // the next statement reports an error
				commonTables = append(commonTables, table)
			}
		}
		return orphan.read(ctx, data)(db)
	})
	return orphan, commonTables, err
}

// findHandovers sets the tables that a plan's module has yet to take. It refuses to give away a table that nobody has taken, and to take a
// handler whose record of handled events is out of reach.
func (b boundaries) findHandovers(ctx context.Context, p *storePlan) error {
	if p.isUnchanged() {
		return nil
	}
	for _, receiver := range sortedKeys(b.declared.Modules) {
		for _, giver := range sortedKeys(b.declared.Modules[receiver].Tables) {
			if !b.decidesHandover(p, receiver, giver) {
				continue
			}
			if err := planHandover(ctx, b, p, receiver, giver); err != nil {
				return fmt.Errorf("find the tables that module %s takes from %s: %w", receiver, giver, err)
			}
		}
	}
	b.checkReplacedHandlers(ctx, p)
	return b.checkTakenHandlers(ctx, p)
}

// checkReplacedHandlers refuses to start a new handler of a topic while the release before may still deliver that topic to a removed one.
// That release knows nothing of the replacement, so it would catch up on the events of the new handler.
func (b boundaries) checkReplacedHandlers(ctx context.Context, p *storePlan) {
	isOnThisNode := func(subscriber string) bool { return b.planOf(moduleOf(subscriber)) != nil }
	for i := range p.findings {
		f := &p.findings[i]
		if f.hasWork() || !slices.ContainsFunc(f.newSubscribers, isOnThisNode) {
			continue
		}
		if b.mayRunOtherRelease(ctx, p, f.Module) && b.mayRunOtherRelease(ctx, p, moduleOf(f.subscriber)) {
			f.Level = Refused
			f.Remedy = fmt.Sprintf("If the handler has moved, declare modules.TakeHandler(%q, TOPIC) beside the new one. "+
				"Otherwise remove the old handler in a release of its own, or accept the change.", f.subscriber)
		}
	}
}

// mayRunOtherRelease reports whether a module may run in another release. That is so if this node cannot find out.
func (b boundaries) mayRunOtherRelease(ctx context.Context, p *storePlan, module string) bool {
	data := p.db.Unopened(module)
	if own := b.planOf(module); own != nil {
		data = own.source
	} else if !p.db.Shared() && b.declared.has(module) { // SQLite has no leases that show another node
		return true
	}
	mayRun := true
	err := data.Read(ctx, func(db sqlconn.DBTX) error {
		replicas, err := data.OtherReplicas(ctx, db, b.declared.digest)
		mayRun = len(replicas) > 0
		return err
	})
	return mayRun || err != nil
}

// decidesHandover reports whether p is the plan that decides on a handover: the receiver's, or the giver's if this node lacks the receiver.
func (b boundaries) decidesHandover(p *storePlan, receiver, giver string) bool {
	if b.planOf(receiver) != nil {
		return p.Module() == receiver
	}
	return p.Module() == giver
}

// checkTakenHandlers refuses to take a handler from a module whose inbox is out of reach.
func (b boundaries) checkTakenHandlers(ctx context.Context, p *storePlan) error {
	if p.goesBack() {
		return nil
	}
	for _, f := range p.findings {
		from := moduleOf(f.subscriber)
		takesHandler := f.kind == handlerMoved && moduleOf(f.successor) == p.Module()
		if !takesHandler {
			continue
		}
		isOnThisNode := b.planOf(from) != nil || slices.Contains(p.next.FormerNames, from)
		if isOnThisNode {
			continue
		}
		isVisible, err := exists(ctx, p.db.Unopened(from))
		if err != nil {
			return err
		}
		if !isVisible {
			p.refuse(f.Name, together(p.Module(), from), "module %s cannot find out which events %s has handled", p.Module(), f.subscriber)
		}
	}
	return nil
}

// exists reports whether this node can read some data.
func exists(ctx context.Context, data migrate.Unopened) (found bool, err error) {
	err = data.Read(ctx, func(sqlconn.DBTX) error {
		found = true
		return nil
	})
	return found, err
}

func together(a, b string) string {
	return "Deploy this release with " + a + " and " + b + " on one node, and in one PostgreSQL database or both on SQLite."
}
