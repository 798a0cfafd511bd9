package adminapi

import (
	"cmp"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
	"holon/transport/runtime/tenancy"
	"holon/transport/status"
)

// maxNamedTenants limits how many tenants the error for an ambiguous key names.
const maxNamedTenants = 5

// keyFinder returns up to limit stored keys that match a pattern.
type keyFinder func(pattern tenancy.Pattern, limit int) ([]string, error)

// resolveKey returns the stored key of the one timer or run that an operator has named. what is "timer" or "run". If no tenant has the key
// and the operator has named none, resolveKey returns key itself, so that the caller reports the usual error.
func resolveKey(what, key string, owner admin.Owner, find keyFinder) (string, error) {
	switch {
	case owner.NoTenant && owner.Tenant != "":
		return "", status.New(status.Invalid, "", `give either "tenant" or "no_tenant"`)
	case owner.NoTenant || key == "": // as a pattern, the empty key would match all
		return tenancy.AsListed(key), nil
	}
	found, err := find(tenancy.PatternOf(key, owner.Tenant), maxNamedTenants+1)
	switch {
	case err != nil:
		return "", err
	case len(found) > 1:
		return "", errTenantNeeded(what, key, found)
	case len(found) == 1:
		return found[0], nil
	case owner.Tenant != "":
		return "", status.New(status.NotFound, what+"_not_found", "the tenant %.200s has no such %s with the key %.300q", owner.Tenant, what, key)
	}
	return key, nil
}

func errTenantNeeded(what, key string, storedKeys []string) error {
	var names []string
	for _, stored := range storedKeys[:min(len(storedKeys), maxNamedTenants)] {
		_, tenant := tenancy.Split(stored)
		names = append(names, cmp.Or(tenant.ID, "(no tenant)"))
	}
	slices.Sort(names)
	if len(storedKeys) > maxNamedTenants {
		names = append(names, "and more")
	}
	return status.New(status.Conflict, admin.CodeTenantNeeded, "several tenants have a %s with the key %.300q: %s", what, key, strings.Join(names, ", ")).
		With(status.DetailHint, "add --tenant ID, or --no-tenant for the "+what+" that belongs to no tenant")
}
