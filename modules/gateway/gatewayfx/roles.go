package gatewayfx

import (
	"holon/modules/gateway/runtime/edge"
	"holon/modules/internal/roles"
	"holon/modules/runtime/kernel"
)

// knownRoles returns the roles that the user module and the external issuers can give to a user. It returns nil if the program's own code
// chooses roles, because any role is then possible.
func (o Options) knownRoles(all []kernel.Module, settings *Settings) *edge.KnownRoles {
	if o.hasOwnSignIn() {
		return nil
	}
	known := new(edge.KnownRoles)
	for _, m := range all {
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
