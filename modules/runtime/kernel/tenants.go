package kernel

import (
	"cmp"
	"context"
	"fmt"
	"net/http"

	"github.com/go-kit/kit/endpoint"

	"holon/modules/runtime/db/moduledb"
	"holon/modules/runtime/deploy/release"
	"holon/modules/runtime/erasure/tenantwork"
	"holon/modules/runtime/messaging/inlets"
	"holon/modules/runtime/messaging/watching"
	"holon/modules/runtime/work/eventlog"
	"holon/modules/runtime/work/replies"
	"holon/transport/contract"
	"holon/transport/runtime/delivery"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/runtime/tenancy"
)

// TenantParts holds the parts of one module that concern tenants.
type TenantParts struct {
	// Declared has an element for each part modules.Tenant or modules.FirstTenant.
	Declared []release.Tenants
	IsShared bool
	// Directories counts the parts modules.TenantDirectory.
	Directories int
	// SharedTables has the arguments of modules.SharedTables.
	SharedTables []string
	Sources      inlets.TenantSources
	// OfEvents has an element for each part modules.TenantOf or modules.TenantOfPublisher.
	OfEvents []EventTenant
	// Signals has the topics of the parts modules.Signal.
	Signals []contract.TopicInfo
}

// ProgramTenants returns what the modules of a program declare together. It has no Value if the program has no tenants.
func ProgramTenants(all []Module) (program release.Tenants) {
	for _, m := range all {
		for _, d := range m.Tenants.Declared {
			program.Value = d.Value
			program.First = cmp.Or(program.First, d.First)
		}
	}
	return program
}

// tenantsIn returns what applies to a module in a program.
func tenantsIn(all []Module, m Module) release.Tenants {
	if m.Tenants.IsShared {
		return release.Tenants{}
	}
	t := ProgramTenants(all)
	t.TenantOfMessage = m.Tenants.Sources.TenantOf
	return t
}

// tenantOf returns the name of a module's tenant. A part that belongs to no module has none.
func tenantOf(all []Module, module string) tenancy.Name {
	m, err := findModule(all, module)
	if err != nil {
		return ""
	}
	return tenantsIn(all, m).Name()
}

// sharedTopics returns the topics of the modules that all tenants share. It is empty for a program without tenants.
func sharedTopics(all []Module) (names []string) {
	if ProgramTenants(all).Name() == "" {
		return nil
	}
	for _, m := range all {
		if !m.Tenants.IsShared {
			continue
		}
		for _, topic := range m.Contract.Topics {
			names = append(names, topic.Info().Name)
		}
	}
	return names
}

// validateTenants rejects declarations that contradict each other.
func validateTenants(all []Module) error {
	program := ProgramTenants(all)
	for _, m := range all {
		for _, d := range m.Tenants.Declared {
			if d.Value.Name != program.Value.Name || d.Value.Type != program.Value.Type {
				return fmt.Errorf("module %q declares the tenant %s of type %s, and another the tenant %s of type %s: a program has one such value",
					m.Name, d.Value.Name, d.Value.Type, program.Value.Name, program.Value.Type)
			}
			if !d.First.IsMissing() && d.First != program.First {
				return fmt.Errorf("module %q declares the first tenant %s, and another %s: keep one modules.FirstTenant", m.Name, d.First.ID, program.First.ID)
			}
		}
		if err := cmp.Or(validateEventTenants(all, m), validateTopicsForAll(all, m), validateSignalTenants(all, m)); err != nil {
			return err
		}
	}
	return nil
}

func newTenantWork(db *moduledb.DB, log *eventlog.Log, o *delivery.Outbox, releases *release.Store, hub *watching.Hub, p Placement,
	slot *replyStoreSlot,
) *tenantwork.Work {
	return tenantwork.New(tenantwork.Params{
		DB: db, Log: log, Outbox: o, Releases: releases, Hub: hub, Value: ProgramTenants(p.All).Value,
		Replies: func() *replies.Store { return slot.store },
	})
}

// markCalls returns the middleware that marks the contexts of a module's methods; see [tenancy.Name.Mark].
func markCalls(name tenancy.Name) []endpoint.Middleware {
	if name == "" {
		return nil
	}
	return []endpoint.Middleware{func(next endpoint.Endpoint) endpoint.Endpoint {
		return func(ctx context.Context, request any) (any, error) { return next(name.Mark(ctx), request) }
	}}
}

// markRequests is like markCalls, for routes and plain handlers. It also refuses a request that expects another tenant, so it must be the
// innermost middleware.
func markRequests(name tenancy.Name) []func(http.Handler) http.Handler {
	if name == "" {
		return nil
	}
	mark := func(next http.Handler) http.Handler {
		return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { next.ServeHTTP(w, r.WithContext(name.Mark(r.Context()))) })
	}
	return []func(http.Handler) http.Handler{mark, httpapi.RequireExpectedTenant}
}
