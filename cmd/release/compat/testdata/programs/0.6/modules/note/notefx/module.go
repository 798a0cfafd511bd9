// Package notefx implements the module note.
package notefx

import (
	"context"
	"embed"
	"sync"
	"time"

	"holon/cmd"
	"holon/configs"
	"holon/modules"
	"holon/modules/user"
	"shop/modules/note"
)

//go:embed migrations
var migrations embed.FS

func Module() modules.Module {
	return modules.New(note.Contract, newService, newGaugeWorker, newAuthorCache,
		modules.About("notes and drafts"),
		modules.Settings(defaultSettings),
		modules.Serve(NewClient, Methods[*service]),
		modules.Routes(addNoteRoutes), modules.Routes(addFinderRoutes), modules.Routes(addAdapterRoutes),
		modules.Routes(addFileRoutes), modules.Routes(addHookRoute),
		modules.Routes(addStreamRoute), modules.Feed(note.WasAdded),
		modules.Database(migrations),
		modules.On(user.WasDeleted, (*service).removeNotesOf),
		modules.Watch(user.WasUpdated, func(_ context.Context, e user.Changed, cache *sync.Map) { cache.Delete(e.ID) }),
		modules.Missed(func(_ context.Context, cache *sync.Map) { cache.Clear() }),
		modules.Run(func(w *gaugeWorker) modules.Runner { return w }),
		modules.StopTimeout(20*time.Second),
		cmd.Commands(purgeCommand))
}

// newAuthorCache returns the addresses of accounts by their IDs.
func newAuthorCache() *sync.Map { return new(sync.Map) }

type Settings struct {
	KeepDrafts time.Duration `yaml:"keep_drafts" help:"how long a draft is kept"`
	HookSecret string        `yaml:"hook_secret" secret:"true" help:"key that signs the requests of the webhook"`
}

func defaultSettings() *Settings { return &Settings{KeepDrafts: 30 * 24 * time.Hour} }

func (s *Settings) Validate() error {
	if s.KeepDrafts <= 0 {
		return configs.Invalid("keep_drafts", "must be positive")
	}
	return nil
}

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
