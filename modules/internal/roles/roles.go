// Package roles tells the gateway which roles the user module gives to accounts. The roles are part of the user module's declaration, so a
// gateway can read them on any node, also while the user module is down. The package does not check the roles of a request.
package roles

import (
	"slices"

	"go.uber.org/fx"

	"holon/modules/runtime/kernel/wiring"
)

type declaration []string

// Declare returns the part with which a module lists all roles that it gives to accounts.
func Declare(roles []string) fx.Option { return wiring.Note(declaration(roles)) }

// DeclaredIn returns the roles of the part [Declare] among a module's options. ok is false if the module has no such part.
func DeclaredIn(options fx.Option) (roles []string, ok bool) {
	notes := wiring.NotesOf[declaration](wiring.InspectOptions(options))
	return slices.Concat(notes...), len(notes) > 0
}
