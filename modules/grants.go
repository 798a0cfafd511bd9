package modules

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/transport/contract"
)

// Grant names modules that may call a method whose owner did not know them. [Module.Grant] and [Module.Allow] make one.
type Grant struct {
	Method contract.Described
	To     []string
}

// Grant returns the module with a method that further modules may call with an admin's rights. Use it in a program's list of modules:
//
//	orderfx.Module().Grant(order.Confirm, "payment")
//
// They call as themselves, not for a user.
func (m Module) Grant(method contract.Described, to ...string) Module {
	m.Grants = append(slices.Clone(m.Grants), Grant{method, to})
	return m
}

// Allow returns the module with a method that further modules may call for the user of their request:
//
//	userfx.Module().Allow(user.Get, "article")
//
// The method gets the principal of the caller's context, which may be anonymous, and gives that user the same rights as over HTTP. Use
// [Module.Grant] for a call that needs an admin's rights.
func (m Module) Allow(method contract.Described, to ...string) Module {
	m.Allows = append(slices.Clone(m.Allows), Grant{method, to})
	return m
}

// addedCallers returns the callers that Grant and Allow have added, by method.
func addedCallers(all []Module) (grants, allows map[string][]contract.Caller) {
	grants, allows = make(map[string][]contract.Caller), make(map[string][]contract.Caller)
	add := func(callers map[string][]contract.Caller, list []Grant) {
		for _, g := range list {
			name := g.Method.Info().Name
			for _, to := range g.To {
				callers[name] = append(callers[name], contract.Caller(to))
			}
		}
	}
	for _, m := range all {
		add(grants, m.Grants)
		add(allows, m.Allows)
	}
	return grants, allows
}

// checkGrants refuses a Grant or an Allow that means nothing, such as one with a misspelt name, and two that contradict each other.
func checkGrants(all []Module) error {
	for _, m := range all {
		if err := cmp.Or(checkCallers(all, m, m.Grants, "grant", "granted"), checkCallers(all, m, m.Allows, "allow", "allowed")); err != nil {
			return err
		}
	}
	grants, allows := addedCallers(all)
	for _, method := range slices.Sorted(maps.Keys(allows)) {
		for _, to := range allows[method] {
			if slices.Contains(grants[method], to) {
				return fmt.Errorf("%s is both allowed and granted to %q: keep Allow to call for the user of the request, or Grant to call as an admin", method, to)
			}
		}
	}
	return nil
}

// checkCallers checks the Grants or the Allows of a module. The verb and its participle are for the error.
func checkCallers(all []Module, m Module, list []Grant, verb, participle string) error {
	for _, g := range list {
		info := g.Method.Info()
		if !slices.ContainsFunc(m.Contract.Infos(), func(own contract.Info) bool { return own.Name == info.Name }) {
			return fmt.Errorf("module %q cannot %s %s: it is not a method of it", m.Name, verb, info.Name)
		}
		for _, to := range g.To {
			if !slices.Contains(Names(all), to) {
				return fmt.Errorf("%s is %s to %q, which is not a module of this program: the modules are %s", info.Name, participle, to, strings.Join(Names(all), ", "))
			}
		}
	}
	return nil
}
