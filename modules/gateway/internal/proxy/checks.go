package proxy

import (
	"crypto/x509"
	"slices"

	"holon/modules/gateway/internal/routes"
	"holon/transport/check"
)

// question is a check of an upstream. Routes that ask the same have the same answer.
type question struct {
	scheme, host string
	routes.Check
}

func questionOf(t routes.Target) question { return question{t.URL.Scheme, t.URL.Host, t.Check} }

// checks are how upstreams are that the configuration names, as far as they have a check. They are guarded by the lock of their door.
type checks struct {
	checker *check.Checker[question, struct{}]
	health  map[question]check.Health
	// routes are those of the door's table that have each check.
	routes map[question][]*routes.Compiled
}

func newChecks(control Control, roots *x509.CertPool, onChange func(question, struct{}, check.Health)) checks {
	return checks{
		checker: check.New(check.Params[question, struct{}]{Control: control.refuse, Roots: roots, Found: onChange}),
		health:  make(map[question]check.Health),
	}
}

// ask has the upstreams of a table checked, and no others.
func (c *checks) ask(table *routes.Table) {
	c.routes = make(map[question][]*routes.Compiled)
	for _, r := range table.Routes() {
		for _, t := range r.StaticTargets() {
			q := questionOf(t)
			if q.Check == (routes.Check{}) {
				continue
			}
			c.routes[q] = append(c.routes[q], r)
			if _, asked := c.health[q]; asked {
				continue
			}
			c.health[q] = check.Health{Status: check.Unknown}
			c.checker.Watch(q, struct{}{}, check.Target{Address: q.host, TLS: q.scheme == "https", HTTP: q.HTTP, GRPC: q.GRPC, GRPCService: q.GRPCService,
				Every: q.Every, Rise: q.Rise, Fall: q.Fall}, c.health[q])
		}
	}
	for q := range c.health {
		if c.routes[q] == nil {
			delete(c.health, q)
			c.checker.Forget(q)
		}
	}
}

// fixed are the upstreams that a route names. Those that fail their check are asked last: they may do more than nobody.
func (c *checks) fixed(r *routes.Compiled) []routes.Target {
	all := r.StaticTargets()
	for i, t := range all {
		all[i].LastResort = c.health[questionOf(t)].Status == check.Failing
	}
	return all
}

// checked takes what a check has found.
func (rt *Router) checked(q question, _ struct{}, h check.Health) {
	rt.loading.Lock()
	defer rt.loading.Unlock()
	was, asked := rt.checks.health[q]
	if !asked {
		return // no route has it any more
	}
	rt.checks.health[q] = h
	switch {
	case (h.Status == check.Failing) == (was.Status == check.Failing):
		return
	case h.Status == check.Failing:
		rt.params.Log.Warn("upstream fails its health check, so it is chosen last", "addr", q.host, "err", h.Reason)
	default:
		rt.params.Log.Info("upstream passes its health check again", "addr", q.host)
	}
	rt.refresh(func(c *routes.Compiled) bool { return slices.Contains(rt.checks.routes[q], c) })
}
