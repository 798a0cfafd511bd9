// Package notefx implements the note module. service.go has its methods, event handler and schedule, routes.go its HTTP routes, and
// worker.go a background worker.
//
// The manual quotes this code, and a test fails if the two differ.
package notefx

import (
	"embed"
	"time"

	"holon/configs"
	"holon/docs/examples/recipes/internal/note"
	"holon/modules"
	"holon/modules/user"
	"holon/transport/contract"
)

//go:embed migrations
var migrations embed.FS

// Module returns the note module, for a program's list of modules.
func Module() modules.Module {
	m := modules.New(note.Contract, newService, newGaugeWorker,
		modules.Serve(NewClient, Methods[*service]),
		modules.Database(migrations),
		modules.On(user.WasDeleted, (*service).removeNotesOf),
		modules.Run(func(w *gaugeWorker) modules.Runner { return w }),
		modules.Schedules(schedules))
	m.About = "notes and drafts"
	m.Settings = func() any { return &Settings{KeepDrafts: 30 * 24 * time.Hour} }
	m.Surface, m.SurfaceWatches = newSurface, []contract.AnyTopic{note.WasAdded}
	m.Public = []contract.AnyTopic{note.WasAdded}
	return m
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
