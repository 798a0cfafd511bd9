package edge

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/httpapi"
)

// KnownRoles lists all roles that a user can have.
type KnownRoles struct{ Names []string }

// refuseOthers returns an error for each role that a typed or proxied route asks for, although no user can be given it. Such a role is
// probably misspelled. A nil k means that any role is possible.
func (k *KnownRoles) refuseOthers(typed []httpapi.RouteInfo, proxied *routes.Table) error {
	if k == nil {
		return nil
	}
	declared := slices.Compact(slices.Sorted(slices.Values(k.Names)))
	var errs []error
	check := func(route string, roles []string) {
		for _, role := range roles {
			if !slices.Contains(declared, role) {
				errs = append(errs, fmt.Errorf("route %s asks for the role %q, which is not among the declared roles %v: "+
					"correct it, or add it to userfx.Options.Roles or to the roles of an issuer in gateway.issuers", route, role, declared))
			}
		}
	}
	for _, route := range typed {
		if route.Roles != "" {
			check(route.Method+" "+route.Path, strings.Split(route.Roles, ","))
		}
	}
	for _, route := range proxied.Routes() {
		check(route.Name, route.Roles)
	}
	return errors.Join(errs...)
}
