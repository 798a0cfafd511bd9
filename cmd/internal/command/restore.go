package command

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backups"
	"holon/cmd/internal/exit"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/telemetry"
	"holon/cmd/internal/text"
	"holon/configs"
	"holon/modules/storage"
	"holon/modules/storage/backup"
	"holon/modules/storage/eventlog"
	"holon/transport/formats"
)

// restoring is a restore as it was typed.
type restoring struct {
	from            string
	only            []string
	replace, dryRun bool
	redeliver       bool
	output          text.Format
}

func newRestore(e program.Environment) *cobra.Command {
	var r restoring
	c := &cobra.Command{
		Use: "restore --from DIR", Short: "restore a backup into the data dir of a stopped node",
		Long: "restore verifies a backup and copies it into a data dir whose nodes are stopped. It replaces existing data only with\n" +
			"--replace, and deletes none of it: the old files move to a folder replaced-<time> in the data dir.\n\n" +
			"Events that had not reached all their subscribers when the backup was taken are delivered after the next start. A module\n" +
			"remembers which events it has handled, for a day longer than delivery.keep, so none takes effect twice. If the backup is older\n" +
			"than that, and has such events for a module that is not restored with it, restore refuses. --redeliver restores nevertheless:\n" +
			"these events may then take effect a second time in that module.\n\n" +
			"What the modules wrote after the backup is lost. restore names each subscriber that has handled later events, and says whether\n" +
			"holon corrects it. --dry-run names them too.",
		Example: "  holon restore --from /backups/2026-11-23-0300\n" +
			"  holon restore --from /backups/2026-11-23-0300 --dry-run    verify it, show what is lost, and change nothing",
		Args: cobra.NoArgs,
		RunE: func(c *cobra.Command, _ []string) error {
			if r.from == "" {
				return exit.Misuse(c, "restore needs --from DIR, the folder of a backup")
			}
			s, err := settings.LoadSettings(c, e)
			if err != nil {
				return err
			}
			if r.dryRun {
				return r.verify(c, s)
			}
			log, _, err := telemetry.NewLogger(e, configs.Log{Level: "warn", Format: s.Config.Log.Format})
			if err != nil {
				return err
			}
			return r.do(c, s, log)
		},
	}
	onlyDataDir(c)
	c.Flags().StringVar(&r.from, "from", "", "folder of the backup")
	c.Flags().StringSliceVar(&r.only, "only", nil, "restore only these modules; the others keep their present data")
	c.Flags().BoolVar(&r.replace, "replace", false, "replace existing data, which moves to a folder in the data dir")
	c.Flags().BoolVar(&r.redeliver, "redeliver", false, "deliver the events of an old backup, even if a module that is not restored may handle some of them twice")
	c.Flags().BoolVar(&r.dryRun, "dry-run", false, "verify the backup, name the subscribers that are ahead of it, and change nothing")
	r.output.AddTo(c)
	return c
}

func (r *restoring) verify(c *cobra.Command, s *settings.Settings) error {
	m, err := backup.Verify(c.Context(), r.from)
	if err != nil {
		return restoreRefused(err, r, "")
	}
	if err := r.known(m); err != nil {
		return err
	}
	now := time.Now()
	stayed := othersThan(s.Program, r.modules(m), s.Config.Delivery.Keep)
	ahead := stayed.ahead(c.Context(), r.from, m, s.Config.Data.Dir, now)
	if r.output == "json" {
		return text.PrintJSON(c, struct {
			backup.Manifest
			Ahead []subscriberAhead `json:"subscribers_ahead,omitempty"`
		}{m, ahead})
	}
	of := "node " + m.Node
	if m.Stopped {
		of = "a stopped node"
	}
	w := c.OutOrStdout()
	fmt.Fprintf(w, "backup %s is good: %s as of %s\n\n", r.from, of, m.TakenAt.Format(time.RFC3339))
	if err := writeStores(w, m); err != nil {
		return err
	}
	writeLoss(w, m, ahead)
	writeBrokersAhead(w, admin.BrokersOf(s.Placement(), r.modules(m)), m.TakenAt)
	stayed.writeCatchUp(w, m, r.modules(m), now)
	return nil
}

// modules are those that are restored.
func (r *restoring) modules(m backup.Manifest) []string {
	if len(r.only) > 0 {
		return r.only
	}
	return m.Modules()
}

// known refuses --only with modules that the backup does not have.
func (r *restoring) known(m backup.Manifest) error {
	for _, name := range r.only {
		if !slices.Contains(m.Modules(), name) {
			return exit.Errorf("--only "+strings.Join(m.Modules(), ","), "backup %s has no module %q", r.from, name)
		}
	}
	return nil
}

func (r *restoring) do(c *cobra.Command, s *settings.Settings, log *slog.Logger) error {
	dir, now := s.Config.Data.Dir, time.Now()
	m, err := backup.Read(r.from)
	if err != nil {
		return restoreRefused(err, r, dir)
	}
	if err := r.known(m); err != nil {
		return err
	}
	restored := r.modules(m)
	stayed := othersThan(s.Program, restored, s.Config.Delivery.Keep)
	if err := stayed.check(m, restored, now); err != nil && !r.redeliver {
		return err
	}
	ahead := stayed.ahead(c.Context(), r.from, m, dir, now) // while the files are there that are to be replaced
	done, err := backup.Restore(c.Context(), backup.RestoreParams{
		From: r.from, DataDir: dir, Only: r.only, Replace: r.replace, Log: log,
		Prepare: func(ctx context.Context, _ string, db storage.DBTX) (map[string]int64, error) {
			return eventlog.Rearm(ctx, db, now)
		},
	})
	if err != nil {
		return restoreRefused(err, r, dir)
	}
	if r.output == "json" {
		return text.PrintJSON(c, struct {
			backup.Restored
			Ahead []subscriberAhead `json:"subscribers_ahead,omitempty"`
		}{done, ahead})
	}
	if err := writeRestored(c.OutOrStdout(), done, r, dir); err != nil {
		return err
	}
	writeLoss(c.OutOrStdout(), done.Manifest, ahead)
	writeBrokersAhead(c.OutOrStdout(), admin.BrokersOf(s.Placement(), restored), m.TakenAt)
	stayed.writeCatchUp(c.OutOrStdout(), done.Manifest, restored, now)
	return nil
}

// restoreRefused adds the command to type next.
func restoreRefused(err error, r *restoring, dir string) error {
	if finished, ok := errors.AsType[*backup.FinishedError](err); ok {
		refused := restoreRefused(finished.Err, r, dir)
		text, code := exit.Explain(refused)
		_, next, _ := strings.Cut(text, "\n  → ")
		return &exit.Error{Code: code, Text: err.Error(), Next: next}
	}
	switch e := err; {
	case isA[*formats.NewerError](e), isA[*storage.NewerStoreError](e):
		return err // explain knows what to do
	case isA[*backup.ExistsError](e):
		return exit.Errorf(backups.RestoreCommand(r.from, dir, r.only)+"   (it moves them to a folder in the data dir)", "%v", err)
	case isA[*backup.BadError](e):
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "verify another backup: holon restore --dry-run --from, with its folder"}
	case isA[*storage.UnfinishedRestoreError](e):
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "repeat the command: it continues where it stopped"}
	case isA[*backup.RoomError](e):
		return exit.Errorf("free some space there, and repeat the command", "%v", err)
	}
	return err
}

func isA[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

func writeRestored(w io.Writer, done backup.Restored, r *restoring, dir string) error {
	at := done.Manifest.TakenAt.Format(time.RFC3339)
	if done.Finished {
		fmt.Fprintf(w, "finished the interrupted restore of %s: %s now has the data of %s\n", r.from, dir, at)
	} else {
		fmt.Fprintf(w, "%s now has the data of %s, from %s\n", dir, at, r.from)
	}
	if done.Replaced != "" {
		names := make([]string, 0, len(done.Stores))
		for _, s := range done.Stores {
			names = append(names, s.Module)
		}
		fmt.Fprintf(w, "the data from before is in %s; delete it when you are sure. To get it back, stop the node, move these files to %s "+
			"and start it with --new-store %s\n", done.Replaced, dir, strings.Join(names, ","))
	}
	fmt.Fprintln(w)
	t := text.NewTable("MODULE", "TO DELIVER", "PARKED", "HANDLED")
	toDeliver := int64(0)
	for _, s := range done.Stores {
		toDeliver += s.Prepared["open"]
		t.Row(s.Module, strconv.FormatInt(s.Prepared["open"], 10), strconv.FormatInt(s.Prepared["parked"], 10),
			strconv.FormatInt(s.Prepared["receipts"], 10))
	}
	if err := t.Print(w); err != nil {
		return err
	}
	fmt.Fprintln(w, "\nHANDLED are the events of other modules that had taken effect here. None of them takes effect again.")
	if toDeliver > 0 {
		fmt.Fprintln(w, "Events TO DELIVER had not reached their subscribers when the backup was taken. The next start delivers them.")
	}
	return nil
}
