package release

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"holon/transport/contract"
	"holon/transport/runtime/tenancy"
)

// Tenants is what a program declares about the tenants of one module. It has no Value for a module without tenants.
type Tenants struct {
	Value contract.ContextValueInfo
	// First is the tenant of the work from before the declaration, unless that work has one. It may be missing.
	First tenancy.Tenant
	// TenantOfMessage returns the tenant of a message from a webhook or broker.
	TenantOfMessage func(topic string, data []byte) (tenancy.Tenant, error)
	// TopicsWithoutTenant names the topics of shared modules whose handlers in this module get no tenant.
	TopicsWithoutTenant []string
}

// Name returns the name of the tenant's context value.
func (t Tenants) Name() tenancy.Name { return tenancy.Name(t.Value.Name) }

// digest is what a database records of the declaration. It is empty for a module without tenants.
func (t Tenants) digest() string {
	if t.Name() == "" {
		return ""
	}
	return t.Value.Name + " " + digestOfValue(t.Value)
}

// changeTenants notes in the next record whether the release changes the declaration of the module's tenants.
func (p *storePlan) changeTenants(last *record) {
	own := p.own.declared.Modules[p.Module()]
	before := last.declared.Modules[last.Module].Tenant
	if own.Tenant == before {
		return
	}
	p.next.tenantChange = &tenantChange{module: p.Module(), to: own.tenants, isFirst: before == "", isFlow: p.own.declared.isFlow, work: p.work}
	if before == "" && p.owner != "" {
		p.next.Calls.TenantsSince = time.Now().Unix()
		p.next.Calls.FirstTenant = own.tenants.First.ID
	}
}

// dropsTenants reports whether the module had tenants in the release before, and has none now.
func (p *storePlan) dropsTenants() bool {
	return p.next != nil && p.next.tenantChange != nil && p.next.tenantChange.to.Name() == ""
}

// reportTenantChange refuses a change of the declaration that would leave work behind, or that a replica would not follow.
func (c workCounter) reportTenantChange(ctx context.Context) error {
	p := c.plan
	change := p.next.tenantChange
	if change == nil {
		return nil
	}
	f := Finding{Name: p.Module() + ":tenants", Level: Refused, Module: p.Module()}
	replicas, err := p.source.OtherReplicas(ctx, c.conn, p.own.declared.digest)
	if err != nil {
		return err
	}
	if _, err := change.plan(ctx, c.data(), &f); err != nil {
		return err
	}
	switch {
	case f.hasWork() && change.to.Name() == "":
		f.Change = "without modules.Tenant, work of several tenants would have the same key"
		f.Remedy = "Keep the declaration, or wait until that work has finished and its runs have expired."
	case f.hasWork():
		f.Change = fmt.Sprintf("work lacks the tenant %s of type %s, so no tenant would find it", change.to.Name(), change.to.Value.Type)
		f.Remedy = "If the program had no tenants, name the owner of that work with modules.FirstTenant. " +
			"Otherwise first deploy a release that sets the value, and wait until the older work has finished and its runs have expired."
	case len(replicas) > 0:
		f.Change = "the keys of waiting work change with the tenants, and " + strings.Join(replicas, ", ") + " would not find it"
		f.Remedy = "Stop the module's replicas before you start this release."
	default:
		f.Level = Handled
		f.Change = "the declaration of tenants has changed, so waiting work gets other keys"
	}
	p.findings = append(p.findings, f)
	return nil
}

// reportEventsWithoutTenant names each subscriber that gets this shared module's events without a tenant. It refuses nothing, because the
// handler may need none, or set one itself. It counts the waiting work that was published with a tenant, which release 0.6 has passed on.
func (c workCounter) reportEventsWithoutTenant(ctx context.Context) error {
	p := c.plan
	for _, topic := range p.topics {
		for _, subscriber := range p.own.declared.Topics[topic].Subscribers {
			tenants := p.own.declared.Modules[moduleOf(subscriber)].tenants
			if !slices.Contains(tenants.TopicsWithoutTenant, topic) {
				continue
			}
			f := Finding{Name: subscriber + ":" + topic, Level: Unchecked, Module: p.Module(),
				Change: fmt.Sprintf("subscriber %s gets the shared topic %s without a tenant: if its handler needs one, and does not set it, "+
					"add modules.TenantOf or modules.TenantOfPublisher", subscriber, topic)}
			err := valueJudge{c}.forEach(ctx, topic, subscriber, func(values string, countIn func(*Finding) *int) {
				if tenants.Name().In(values).ID != "" {
					*countIn(&f)++
				}
			})
			if err != nil {
				return err
			}
			p.report(f)
		}
	}
	return nil
}

// FirstTenant returns the ID of the tenant that owns the module's work from before it had tenants, or "", and when that time has ended.
func (s *Store) FirstTenant() (id string, until time.Time) {
	calls := s.record.Load().Calls
	return calls.FirstTenant, time.Unix(calls.TenantsSince, 0)
}
