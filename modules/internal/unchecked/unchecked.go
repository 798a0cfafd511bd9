// Package unchecked finds the methods that do not check who the user is. Module.Allow promises a call with the rights of the request's
// user, so the kernel refuses it for such a method.
package unchecked

import (
	"slices"

	"go.uber.org/fx"

	"holon/modules/runtime/kernel/wiring"
	"holon/transport/contract"
)

type declaration []contract.Described

// Declare returns the part with which a module lists the methods that trust their callers. It need not list those for operators.
func Declare(methods ...contract.Described) fx.Option { return wiring.Note(declaration(methods)) }

// Is reports whether a method of the module with these options ignores the user. A method for operators' commands does so without a
// declaration, because a command has no user.
func Is(method contract.Info, options fx.Option) bool {
	if method.Allows(contract.Node) && !method.Allows(contract.Gateway) {
		return true
	}
	declared := slices.Concat(wiring.NotesOf[declaration](wiring.InspectOptions(options))...)
	return slices.ContainsFunc(declared, func(m contract.Described) bool { return m.Info().Name == method.Name })
}
