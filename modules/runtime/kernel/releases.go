package kernel

import (
	"context"
	"fmt"
	"log/slog"
	"slices"

	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
)

// Declare returns what the modules of a program declare, in the form in which releases are compared.
func Declare(all []Module) *release.Declarations {
	return declareWithBrokers(Placement{All: Complete(all)})
}

// declareWithBrokers is like Declare, and adds the inlets and outlets of a node's settings.
func declareWithBrokers(p Placement) *release.Declarations {
	modules := make([]release.Module, len(p.All))
	for i, m := range p.All {
		m = m.withoutReplyEraser()
		offer := wiring.InspectOptions(m.Implementation)
		modules[i] = release.Module{
			Name: m.Name, Contract: m.Contract, Subscribers: m.Subscribers, Heritage: m.Heritage, SharedCommits: m.SharedCommits,
			Handlers: wiring.NotesOf[release.Handler](offer), Flows: wiring.NotesOf[release.Flow](offer), Brokers: p.brokersOf(m),
			Values: wiring.NotesOf[contract.ContextValueInfo](offer), Tenants: tenantsIn(p.All, m), ReplyEraser: m.ReplyEraser,
		}
		modules[i].Tenants.TopicsWithoutTenant = topicsWithoutTenant(p.All, m)
	}
	return release.Declare(modules)
}

// deployer opens the databases of a node's modules for the node's release of the program.
type deployer struct {
	// declared is computed on first use, because most commands open no database.
	declared  func() *release.Declarations
	placement Placement
	version   string
	log       *slog.Logger
}

// deployOf returns the deploy for some modules. A test starts despite any finding. So does a module that moves here, because the other
// node has already given it up.
func (d *deployer) deployOf(runs moduleRunList) release.Deploy {
	accept := d.placement.Accept
	if d.placement.Testing || slices.ContainsFunc(runs, func(run *moduleRun) bool { return run.hidden }) {
		accept = append(slices.Clip(accept), release.AcceptAll)
	}
	stores := collectFromModules(runs, func(run *moduleRun) []*release.Store { return run.Releases })
	return release.Deploy{
		Declared: d.declared(), Version: d.version, Accept: accept, Stores: stores, IgnoresDatabaseURL: d.placement.IgnoresDatabaseURL, Log: d.log,
	}
}

// open opens the databases, and tells the dispatcher what they know about earlier releases. A module without a database learns that from
// another module's.
func (d *deployer) open(ctx context.Context, runs moduleRunList, faults []release.Finding) error {
	deploy := d.deployOf(runs)
	if err := deploy.Open(ctx, faults...); err != nil || len(deploy.Stores) == 0 {
		return err
	}
	for _, run := range runs {
		run.dispatcher.SetHistory(run.part.module.Contract, slices.Concat(run.Releases, deploy.Stores)[0].Fields())
	}
	return nil
}

// handedOverTables returns the tables that a module takes from others, or that others take from it.
func handedOverTables(all []Module, module string) (tables []string) {
	for _, m := range all {
		for from, taken := range m.Heritage.Tables {
			if m.Name == module || from == module {
				tables = append(tables, taken...)
			}
		}
	}
	return tables
}

// validateHeritage rejects a predecessor that is still in the program, and one that no handler follows.
func validateHeritage(all []Module) error {
	for _, m := range all {
		former := m.Heritage.RenamedFrom
		isRival := func(other Module) bool {
			claimsName := other.Name == former || other.Heritage.RenamedFrom == former
			return claimsName && other.Name != m.Name
		}
		if former != "" && slices.ContainsFunc(all, isRival) {
			return fmt.Errorf("module %q is renamed from %q, but another module has that name or claims it too: to split a module, use modules.TakeTables", m.Name, former)
		}
		for _, p := range m.Heritage.Handlers {
			handlers := 0
			for _, s := range m.Subscribers {
				if (p.To == s.Name || p.To == m.Name) && hasTopic(s.Topics, p.Topic) {
					handlers++
				}
			}
			if handlers != 1 {
				return fmt.Errorf("module %q takes the handler of %s for %s, and has %d subscribers of that topic: put modules.TakeHandler into the modules.Subscribe of one",
					m.Name, p.From, p.Topic, handlers)
			}
		}
	}
	return nil
}
