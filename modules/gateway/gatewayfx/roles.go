package gatewayfx

import (
	"holon/modules/gateway/runtime/edge"
	"holon/modules/internal/roles"
	"holon/modules/runtime/kernel"
)

// knownRoles returns the roles that the user module and the external issuers can give to a user. It returns nil if the program's own code
// chooses roles, because any role is then possible, and in a test, which may lack the program's own user module.
func (o Options) knownRoles(p kernel.Placement, settings *Settings) *edge.KnownRoles {
	if o.hasOwnSignIn() || p.Testing {
		return nil
	}
	known := new(edge.KnownRoles)
	for _, m := range p.All {
		declared, ok := roles.DeclaredIn(m.Implementation)
		if !ok && m.Name == "user" { // the program has replaced holon's user module
			return nil
		}
		known.Names = append(known.Names, declared...)
	}
	for _, issuer := range settings.Issuers {
		known.Names = append(known.Names, issuer.Roles...)
	}
	return known
}
