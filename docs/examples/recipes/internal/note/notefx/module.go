// Package notefx implements the note module. service.go has its methods, event handler and schedule, routes.go its HTTP routes, and
// worker.go a background worker.
//
// docs/recipes.md quotes this code, and a test fails if the two differ.
package notefx

import (
	"embed"
	"io/fs"
	"time"

	"go.uber.org/fx"

	"holon/configs"
	"holon/docs/examples/recipes/internal/note"
	"holon/modules"
	"holon/modules/storage"
	"holon/transport/contract"
)

//go:embed migrations
var migrations embed.FS

// Module returns the note module, for a program's list of modules.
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
			fx.Invoke(storage.MayRepeat),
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

// Validate checks the settings before the node starts.
func (s *Settings) Validate() error {
	if s.KeepDrafts <= 0 {
		return configs.Invalid("keep_drafts", "must be positive")
	}
	return nil
}
