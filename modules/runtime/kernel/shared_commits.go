package kernel

import (
	"slices"

	"go.uber.org/fx"

	"holon/modules/runtime/kernel/wiring"
	"holon/modules/storage"
)

// sharedCommitsNote marks the Offer of a module that declares modules.SharedCommits.
type sharedCommitsNote struct{}

// SharedCommits returns the part modules.SharedCommits. It is a note, so the kernel can read it without running a constructor.
func SharedCommits() fx.Option { return wiring.Note(sharedCommitsNote{}) }

// sharesCommits reports whether the module declares [SharedCommits].
func (m Module) sharesCommits() bool {
	notes := wiring.NotesOf[sharedCommitsNote](wiring.InspectOptions(m.Offer))
	return len(notes) > 0
}

// hasDatabase reports whether the module declares a database, or gets one from impliedOptions.
func (m Module) hasDatabase() bool {
	options := append(impliedOptions(m), m.Offer)
	return slices.Contains(wiring.InspectOptions(options...).Provides, wiring.KeyOf[*storage.DB]())
}
