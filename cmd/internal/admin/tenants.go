package admin

// Owner says whose timer or run a request names by its key. The zero value names the only one with that key.
type Owner struct {
	// Tenant is a tenant's ID.
	Tenant string `json:"tenant,omitempty"`
	// NoTenant names the timer or run that belongs to no single tenant.
	NoTenant bool `json:"no_tenant,omitempty"`
}

// CodeTenantNeeded is the error code of a request with the zero [Owner], if several tenants have its key.
const CodeTenantNeeded = "tenant_needed"
