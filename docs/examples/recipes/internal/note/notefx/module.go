// Package notefx implements the note module. service.go has its methods, event handler and schedule, routes.go its HTTP routes,
// list.go a paged list, and worker.go a background worker.
//
// The manual quotes this code, and a test fails if the two differ.
package notefx

import (
	"context"
	"embed"
	"time"

	"holon/cmd"
	"holon/configs"
	"holon/docs/examples/recipes/internal/note"
	"holon/modules"
	"holon/modules/user"
)

//go:embed migrations
var migrations embed.FS

// Module returns the note module, for a program's list of modules.
func Module() modules.Module {
	return modules.New(note.Contract, newService, newGaugeWorker,
		modules.About("notes and drafts"),
		modules.Settings(defaultSettings),
		modules.Serve(NewClient, Methods[*service]),
		modules.Routes(addNoteRoutes), modules.Routes(addUploadRoute), modules.Routes(addSignUpRoute),
		modules.Routes(addListRoute), modules.Routes(addDownloadRoute),
		modules.Routes(addStreamRoute), modules.Feed(note.WasAdded),
		modules.Database(migrations),
		modules.On(user.WasDeleted, (*service).removeNotesOf),
		modules.Public(note.WasAdded),
		modules.Run(func(w *gaugeWorker) modules.Runner { return w }),
		modules.Schedules(schedules),
		cmd.Commands(purgeCommand))
}

// Settings is the section `note` of the configuration.
type Settings struct {
	KeepDrafts time.Duration `yaml:"keep_drafts" help:"how long a draft is kept"`
	Invite     string        `yaml:"invite" secret:"true" help:"code that a sign-up needs; empty means none"`
}

func defaultSettings() *Settings { return &Settings{KeepDrafts: 30 * 24 * time.Hour} }

// Validate checks the settings before the node starts.
func (s *Settings) Validate() error {
	if s.KeepDrafts <= 0 {
		return configs.Invalid("keep_drafts", "must be positive")
	}
	return nil
}

// purgeCommand adds "note purge EMAIL" to the program's command line. The command calls the running program.
var purgeCommand = cmd.Command{
	Name: "note purge", Args: "EMAIL", Help: "delete all notes of an account",
	Run: func(ctx context.Context, in *cmd.Invocation) error {
		notes, err := cmd.Client[note.Service](in)
		if err == nil {
			_, err = notes.Purge(ctx, note.PurgeRequest{Email: in.Args[0]})
		}
		return err
	},
}
