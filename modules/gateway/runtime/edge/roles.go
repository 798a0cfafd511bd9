package edge

import (
	"log/slog"
	"slices"
	"strings"

	"holon/modules/gateway/internal/routes"
	"holon/transport/runtime/http/httpapi"
)

// KnownRoles lists all roles that a user can have.
type KnownRoles struct{ Names []string }

// warnAboutUnknownRoles logs each role that a typed or proxied route asks for, although no user can have it. Such a role is probably
// misspelled. A nil k means that any role is possible.
func (k *KnownRoles) warnAboutUnknownRoles(log *slog.Logger, typed []httpapi.RouteInfo, proxied *routes.Table) {
	if k == nil {
		return
	}
	declared := slices.Compact(slices.Sorted(slices.Values(k.Names)))
	check := func(route string, roles []string) {
		for _, role := range roles {
			if !slices.Contains(declared, role) {
				log.Warn("a route asks for a role that nobody declares, so no user can have it", "route", route, "role", role, "declared", declared,
					"hint", "correct the route's role, or add it to userfx.Options.Roles or to the roles of an issuer in gateway.issuers")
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
}
