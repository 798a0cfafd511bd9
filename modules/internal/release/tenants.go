package release

import (
	"holon/transport/contract"
	"holon/transport/tenancy"
)

// Tenants is what a program declares about the tenants of one module. It has no Value for a module without tenants.
type Tenants struct {
	Value contract.ContextValueInfo
	// First is the tenant of the work from before the declaration, unless that work has one. It may be missing.
	First tenancy.Tenant
	// TenantOfMessage returns the tenant of a message from a webhook or broker.
	TenantOfMessage func(topic string, data []byte) (tenancy.Tenant, error)
}

// Name returns the name of the tenant's context value.
func (t Tenants) Name() tenancy.Name { return tenancy.Name(t.Value.Name) }
