// Package notefx is the module that docs/recipes.md takes its code from. A test fails if the page and this code differ.
package notefx

import (
	"embed"
	"io/fs"
	"time"

	"go.uber.org/fx"

	"holon/configs"
	"holon/docs/examples/recipes/internal/note"
	"holon/modules"
	"holon/transport/contract"
)

//go:embed migrations
var migrations embed.FS

// Module returns the module, for the list of a program.
func Module() modules.Module {
	return modules.Module{
		Name: "note", About: "notes and drafts", Contract: note.Contract,
		Client: NewClient, Surface: newSurface,
		Needs:          []string{"user"},
		Settings:       func() any { return &Settings{KeepDrafts: 30 * 24 * time.Hour} },
		Subscribers:    []contract.Subscriber{cleanupSubscriber},
		SurfaceWatches: []contract.AnyTopic{note.WasAdded},
		Public:         []contract.AnyTopic{note.WasAdded},
		Offer: fx.Options(
			modules.Storage(func() (fs.FS, error) { return fs.Sub(migrations, "migrations") }),
			fx.Provide(newService, newGaugeWorker),
			modules.Methods(Methods[*service]),
			modules.Subscriptions(subscriptions),
			modules.Run(func(w *gaugeWorker) modules.Runner { return w }),
			modules.Schedules(schedules),
		),
	}
}

// Settings is the section `note` of the configuration.
type Settings struct {
	KeepDrafts time.Duration `yaml:"keep_drafts" help:"how long a draft is kept"`
	Invite     string        `yaml:"invite" secret:"true" help:"code that a sign-up needs; empty means none"`
}

// Validate runs before the node starts.
func (s *Settings) Validate() error {
	if s.KeepDrafts <= 0 {
		return configs.Invalid("keep_drafts", "must be positive")
	}
	return nil
}
