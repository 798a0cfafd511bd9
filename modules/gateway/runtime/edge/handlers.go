package edge

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"holon/configs"
	"holon/modules/gateway/internal/routes"
	"holon/modules/runtime/kernel"
	"holon/transport/runtime/http/httpapi"
	"holon/transport/web"
)

// handlerRoutes returns a route for the prefix of each module that is an http.Handler.
func handlerRoutes(all []kernel.Module, timeout time.Duration, maxUpload configs.Bytes) (implicit []routes.Route) {
	for _, m := range all {
		if m.HTTP == nil {
			continue
		}
		r := routes.Route{Name: m.Name, Path: m.HTTP.Prefixes()[0] + "{rest...}", Service: m.Name}
		r.Defaults()
		r.Timeout = cmp.Or(max(m.HTTP.Timeout, 0), timeout)
		r.MaxBody = cmp.Or(configs.Bytes(max(m.HTTP.MaxBody, 0)), maxUpload)
		r.Streams = m.HTTP.Streams
		r.Upgrade = m.HTTP.Upgrades
		r.ForwardToken = m.HTTP.ForwardToken
		r.PassHeaders = m.HTTP.PassHeaders
		r.RawPaths = m.HTTP.RawPaths
		r.KeepRedirects = m.HTTP.KeepRedirects
		if m.HTTP.AsSent {
			r.Upgrade = true
			r.RawPaths = true
			r.KeepRedirects = r.KeepRedirects || !m.HTTP.Strip
		}
		if m.HTTP.Access == web.Public {
			r.Auth = routes.AuthNone
		}
		if m.HTTP.Strip {
			r.Strip = m.HTTP.Prefix[:len(m.HTTP.Prefix)-1]
		}
		implicit = append(implicit, r)
	}
	return implicit
}

// validateHandlerRules returns an error if a module that is an http.Handler has a rule for tenants that cannot work.
func validateHandlerRules(all []kernel.Module, gate *httpapi.TenantGate) error {
	for _, m := range all {
		if m.HTTP == nil {
			continue
		}
		if err := gate.ValidateRule(httpapi.TenantRuleOrNil(m.HTTP.Tenant), m.HTTP.Access); err != nil {
			return fmt.Errorf("the handler of module %q: %w", m.Name, err)
		}
	}
	return nil
}

// checkPrefixCollisions returns an error if one module declares a route below the path prefix of a module that is an http.Handler.
// That route would silently take some of the handler's requests. The prefix / is exempt, because its handler is meant to get only the
// requests that no other route matches.
func checkPrefixCollisions(handlers []routes.Route, moduleRoutes []routes.ModuleRoute) error {
	for _, h := range handlers {
		prefix := strings.TrimSuffix(h.Path, "{rest...}")
		for _, b := range moduleRoutes {
			if prefix != "/" && strings.HasPrefix(b.Path+"/", prefix) {
				return fmt.Errorf("module %s: its Prefix %s covers %s %s of module %s: choose another Prefix", h.Service, prefix, b.Method, b.Path, b.Module)
			}
		}
	}
	return nil
}
