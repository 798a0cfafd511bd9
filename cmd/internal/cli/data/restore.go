package data

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/datadir/moves"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/work/eventlog"
)

// restoreCommand holds the flags of `holon restore`, and runs the restore or its dry run.
type restoreCommand struct {
	reader backupReader
	// onlyFlagSet is true if the operator typed --only. The list reader.only does not show this, because the command also fills that
	// list itself, to skip modules that have moved to another node.
	onlyFlagSet     bool
	replace, dryRun bool
	redeliver       bool
	// isOriginalGone lets the restored data continue the continuous backup of another data dir. Only the operator can tell that from a
	// rehearsal, because the backup of a lost node looks like that of an idle one.
	isOriginalGone bool
	output         terminal.OutputFormat
	metadata       restoreMetadata
}

func newRestoreCommand(e program.CommandEnvironment) *cobra.Command {
	var r restoreCommand
	c := withBackupReader(e, &cobra.Command{
		Use: "restore --from ADDRESS", Short: "restore a backup into the data dir of a stopped node",
		Long: "restore verifies a backup and copies it into a data dir. Stop the data dir's nodes first. Everything that the modules wrote " +
			"after the backup is lost; --dry-run shows the effects and changes nothing. Existing data is replaced only with --replace, which " +
			"moves the old files to a folder replaced-<time> in the data dir.\n\n" +
			"--from is a folder from `holon backup`, or the address of a continuous backup: a folder or s3://bucket/prefix. Add /NODE if the " +
			"address has several nodes. The default is backup.to. A continuous backup is restored to its newest data, or to the time in --at.\n\n" +
			"A node on another data dir than the original begins a continuous backup of its own, so a rehearsal cannot harm the original's. " +
			"After the loss of a machine, add --original-is-gone. The new backup then replaces the old one, which expires as usual.\n\n" +
			"A module that has moved to another node since the backup stays there. To restore its older data instead, stop that node first, " +
			"and name the module with --only.\n\n" +
			"Events that were undelivered at the time of the backup are delivered after the next start. None takes effect twice, as long as " +
			"the backup is younger than delivery.keep plus one day. With an older backup, a module that is not restored could handle them " +
			"again, so restore refuses unless you add --redeliver. restore also lists each subscriber that has handled later events, and " +
			"whether it will be corrected.",
		Example: "  holon restore --from /backups/monday\n" +
			"  holon restore --from /backups/monday --dry-run    # verify it, and show what is lost\n" +
			"  holon restore --from s3://bucket/holon/shop       # the newest data of node shop\n" +
			"  holon restore --at 10m --replace                  # go back 10 minutes, from backup.to",
	}, &r.reader, func() error { return r.run(e) })
	r.reader.at.addFlag(c)
	c.Flags().StringSliceVar(&r.reader.only, "only", nil, "restore only these modules; the others keep their present data")
	c.Flags().BoolVar(&r.replace, "replace", false, "replace existing data, which moves to a folder in the data dir")
	c.Flags().BoolVar(&r.redeliver, "redeliver", false, "restore an old backup even if other modules may then handle some events twice")
	c.Flags().BoolVar(&r.isOriginalGone, "original-is-gone", false, "take over the continuous backup of a lost data dir; never use this in a rehearsal")
	c.Flags().BoolVar(&r.dryRun, "dry-run", false, "verify the backup and show the effects of a restore, but change nothing")
	r.output.AddFlag(c)
	return c
}

func (r *restoreCommand) run(e program.CommandEnvironment) error {
	b := &r.reader
	if r.onlyFlagSet = len(b.only) > 0; !r.onlyFlagSet && b.isOneTimeBackup() {
		b.only = modulesNotMovedSinceBackup(b.cmd, b.settings.Config.Data.Dir, b.from)
	}
	if !r.dryRun {
		return r.restore(e)
	}
	point, err := b.selectBackupToRestore(r.replace)
	if err != nil {
		return err
	}
	if point != nil && len(point.Modules) == 0 {
		r.metadata, _ = parseRestoreMetadata(point, backup.Manifest{}) // only a real restore reports invalid metadata
		return r.restoreNodeWithoutModules(backup.RestoreParams{DataDir: b.settings.Config.Data.Dir}, point)
	}
	return b.verify(point, func(folder string, m backup.Manifest) error { return r.reportDryRun(point, folder, m) })
}

// reportDryRun prints what restoring a verified backup would do. The backup's files are in folder.
func (r *restoreCommand) reportDryRun(point *archive.RestorePoint, folder string, m backup.Manifest) error {
	b, now := &r.reader, time.Now()
	ahead, err := r.checkBeforeRestore(folder, m, now)
	if err != nil {
		return err
	}
	effects := r.collectSideEffects(point, m, ahead)
	if r.output == "json" {
		return terminal.PrintJSON(b.cmd, struct {
			backup.Manifest
			restoreSideEffects
		}{m, effects})
	}
	w := b.cmd.OutOrStdout()
	if err := writeVerifiedBackup(w, b.from, point, m, b.at.Time); err != nil {
		return err
	}
	r.writeSideEffects(w, effects, m, point != nil, now)
	fmt.Fprintln(w, "\nThis was a dry run: nothing has changed.")
	return nil
}

// restore copies the backup into the data dir, or finishes an interrupted restore. It then prints the effects.
func (r *restoreCommand) restore(e program.CommandEnvironment) error {
	b := &r.reader
	log, _, err := telemetry.NewLogger(e, loader.Log{Level: "warn", Format: b.settings.Config.Log.Format})
	if err != nil {
		return err
	}
	dir, now := b.settings.Config.Data.Dir, time.Now()
	p := backup.RestoreParams{
		From: b.from, DataDir: dir, Only: b.only, Replace: r.replace, Log: log, Placed: newRestoreMetadataWriter(dir, b.settings.Program.Version),
		Prepare: func(ctx context.Context, _ string, db sqlconn.DBTX) (map[string]int64, error) {
			return eventlog.PrepareRestoredLog(ctx, db, now)
		},
	}
	var ahead []subscriberAheadOfBackup
	point, err := r.setBackupSource(&p, func(folder string, m backup.Manifest) (err error) {
		ahead, err = r.checkBeforeRestore(folder, m, now)
		return err
	})
	if err != nil {
		return err
	}
	if point != nil && len(point.Modules) == 0 {
		return r.restoreNodeWithoutModules(p, point)
	}
	var done backup.RestoreResult
	err = runInterruptible(b.cmd.Context(), func(ctx context.Context) (err error) {
		done, err = backup.Restore(ctx, p)
		return err
	})
	if err != nil {
		return b.explainError(err, point)
	}
	if done.Finished {
		point = nil                                              // the restore point is the one that the interrupted restore chose
		r.metadata, _ = parseRestoreMetadata(nil, done.Manifest) // the interrupted restore has validated it
	}
	effects := r.collectSideEffects(point, done.Manifest, ahead)
	if r.output == "json" {
		return terminal.PrintJSON(b.cmd, struct {
			backup.RestoreResult
			restoreSideEffects
		}{done, effects})
	}
	w := b.cmd.OutOrStdout()
	if err := r.writeRestoreResult(w, done, p.From, point); err != nil {
		return err
	}
	r.writeSideEffects(w, effects, done.Manifest, p.Fetch != nil, now)
	r.metadata.writeClusterMismatchWarning(w, dir)
	return nil
}

// setBackupSource stores the location of the backup's files in the restore parameters p. It returns the chosen moment of a continuous
// backup. It returns nil for a one-time backup, and when resuming an interrupted restore.
//
// The callback review runs as soon as the backup's files are available locally, before any data is replaced. An error from it stops
// the restore.
func (r *restoreCommand) setBackupSource(p *backup.RestoreParams, review func(folder string, m backup.Manifest) error) (*archive.RestorePoint, error) {
	b := &r.reader
	if swap, ok := b.findInterruptedRestore(); ok {
		p.From, p.Only = swap.From, swap.Modules
		p.Fetch = func(context.Context, string) (backup.Manifest, error) {
			return backup.Manifest{}, errors.New("another command has finished the interrupted restore meanwhile")
		}
		return nil, nil
	}
	point, err := b.selectBackupToRestore(p.Replace)
	if err != nil {
		return nil, err
	}
	if point == nil {
		m, err := backup.Read(b.from)
		if err != nil {
			return nil, b.explainError(err, nil)
		}
		if p.Memo, err = r.loadMetadata(nil, m); err != nil {
			return nil, b.explainError(&backup.DamagedError{Dir: b.from, Err: err}, nil)
		}
		return nil, review(b.from, m)
	}
	p.From, p.Only = point.Generation.Address(), point.Modules
	p.Fetch = func(ctx context.Context, dir string) (backup.Manifest, error) {
		m, err := point.Fetch(ctx, dir, newProgressPrinter(b.cmd.ErrOrStderr()))
		if err != nil {
			return backup.Manifest{}, err
		}
		return m, review(dir, m)
	}
	if p.Memo, err = r.loadMetadata(point, backup.Manifest{}); err != nil {
		return nil, b.explainError(&backup.DamagedError{Dir: p.From, Err: err}, point)
	}
	return point, nil
}

// loadMetadata parses the backup's information about its node and cluster into r.metadata. It also returns that information as JSON,
// which the restore saves so that it can resume after a crash.
func (r *restoreCommand) loadMetadata(point *archive.RestorePoint, m backup.Manifest) (_ json.RawMessage, err error) {
	if r.metadata, err = parseRestoreMetadata(point, m); err != nil {
		return nil, fmt.Errorf("cannot read its record of the node's other modules: %w", err)
	}
	r.metadata.Named = r.onlyFlagSet
	if point != nil && r.isOriginalGone {
		r.metadata.Follows = point.Predecessors()
	}
	return json.Marshal(r.metadata)
}

// checkBeforeRestore checks that the backup in folder can be restored. It returns the subscribers that have already handled events which the
// backup lacks. It must run before the data dir's files are replaced, because it reads them.
//
// If the restore could make a subscriber handle an event twice, the check fails, unless --redeliver or --dry-run is set.
func (r *restoreCommand) checkBeforeRestore(folder string, m backup.Manifest, now time.Time) ([]subscriberAheadOfBackup, error) {
	b, restored := &r.reader, r.restoredModules(m)
	for _, name := range b.only {
		if !slices.Contains(m.Modules(), name) {
			return nil, exit.Errorf("--only "+strings.Join(m.Modules(), ","), "backup %s has no module %q", b.from, name)
		}
	}
	unrestored := newUnrestoredModules(b.settings.Program, restored, b.settings.Config.Delivery.Keep)
	if err := unrestored.checkNoDuplicateDeliveries(m, restored, now); err != nil && !r.redeliver && !r.dryRun {
		return nil, err
	}
	warnOfMovedModules(b.cmd, b.settings.Config.Data.Dir, restored)
	return unrestored.subscribersAheadOfBackup(b.cmd.Context(), folder, m, b.settings.Config.Data.Dir, now), nil
}

// restoreSideEffects describes the side effects of a restore, such as revoked access that becomes valid again. It is part of the
// JSON output of both a restore and its dry run.
type restoreSideEffects struct {
	Ahead      []subscriberAheadOfBackup `json:"subscribers_ahead,omitempty"`
	Continuous *restorePointJSON         `json:"continuous,omitempty"`
	Access     string                    `json:"access_advice,omitempty"`
}

func (r *restoreCommand) collectSideEffects(point *archive.RestorePoint, m backup.Manifest, ahead []subscriberAheadOfBackup) restoreSideEffects {
	return restoreSideEffects{ahead, newRestorePointJSON(point), cmdutil.RestoredCredentialsWarning(r.reader.cmd, r.reader.settings.Program, r.restoredModules(m)...)}
}

// writeSideEffects prints what the restore loses, and what the operator must do about subscribers, brokers and revoked access.
func (r *restoreCommand) writeSideEffects(w io.Writer, effects restoreSideEffects, m backup.Manifest, continuous bool, now time.Time) {
	s, restored := r.reader.settings, r.restoredModules(m)
	writeDataLossWarning(w, m, continuous, effects.Ahead)
	writeBrokerWarnings(w, admin.ConfiguredBrokers(s.Placement(), restored), m.TakenAt)
	newUnrestoredModules(s.Program, restored, s.Config.Delivery.Keep).writeEventReplayAdvice(w, m, restored, now)
	fmt.Fprint(w, effects.Access)
	fmt.Fprintln(w, "\nThe checklist for the time after a restore is in holon's docs/backups.md#after-a-restore.")
}

// restoreNodeWithoutModules restores a node whose modules have all moved to other nodes. There are no databases to restore, only the records
// of where the modules went. Without these records, the node would start the modules with empty databases.
func (r *restoreCommand) restoreNodeWithoutModules(p backup.RestoreParams, point *archive.RestorePoint) error {
	c := r.reader.cmd
	if !r.dryRun {
		if err := disk.MkdirAllSynced(p.DataDir); err != nil {
			return fmt.Errorf("cannot create the data dir: %w", err)
		}
		if err := p.Placed(backup.RestoreResult{}, p.Memo); err != nil {
			return err
		}
	}
	if r.output == "json" {
		return terminal.PrintJSON(c, map[string]*restorePointJSON{"continuous": newRestorePointJSON(point)})
	}
	fmt.Fprintf(c.OutOrStdout(), "node %s had no data left, so data dir %s gets only the records of its moves\n", point.Node(), p.DataDir)
	r.metadata.writeMissingModules(c.OutOrStdout(), point, backup.Manifest{})
	r.metadata.writeClusterMismatchWarning(c.OutOrStdout(), p.DataDir)
	fmt.Fprint(c.OutOrStdout(), cmdutil.TextIf(r.dryRun, "\nThis was a dry run: nothing has changed.\n"))
	return nil
}

// restoredModules returns the selected modules, or all modules of the backup if there is no selection.
func (r *restoreCommand) restoredModules(m backup.Manifest) []string {
	if len(r.reader.only) > 0 {
		return r.reader.only
	}
	return m.Modules()
}

// modulesNotMovedSinceBackup chooses which modules to restore from a one-time backup. It leaves out modules that have moved to another node
// since the backup, and prints a line for each. If none or all have moved, it prints nothing and returns nil, which means all modules.
func modulesNotMovedSinceBackup(c *cobra.Command, dir, backupDir string) []string {
	// Ignore the errors of the next two reads: the restore repeats both, and reports their errors.
	m, _ := backup.Read(backupDir)
	records, _ := moves.Read(dir)
	var lines string
	staying := slices.DeleteFunc(m.Modules(), func(module string) bool {
		r, away := records.FindMoveOut(module)
		if away = away && r.RecordedAt.After(m.TakenAt); away {
			lines += fmt.Sprintf("%s: %s, after this backup, and is left out. --only %s restores the older data\n", c.Root().Name(), r.DescribeMoveOut(), module)
		}
		return away
	})
	if lines == "" || len(staying) == 0 {
		return nil
	}
	fmt.Fprint(c.ErrOrStderr(), lines)
	return staying
}

// warnOfMovedModules prints a warning for each restored module that has moved to another node, because that node may have newer data.
func warnOfMovedModules(c *cobra.Command, dir string, restored []string) {
	records, _ := moves.Read(dir) // the restore itself reports this error
	for _, module := range restored {
		if r, away := records.FindMoveOut(module); away {
			fmt.Fprintf(c.ErrOrStderr(), "%s: warning: %s. To replace the data there with the restored %s, stop node %s before you start this one.\n"+
				"  If %[3]s is to stay there, leave it out: with --only now, or with -m at the start\n", c.Root().Name(), r.DescribeMoveOut(), module, r.To)
		}
	}
}

// continuesBackup reports whether the data dir's next generation will follow the generation that was restored.
func continuesBackup(dataDir string, point *archive.RestorePoint) bool {
	return slices.ContainsFunc(point.Modules, func(module string) bool {
		state, _ := archive.ReadModuleState(dataDir, module) // the node ignores an unreadable record too
		return slices.Contains(state.Follows, point.Generation.ID)
	})
}

// writeRestoreResult prints the result of a restore: the time of the data, where the old files are, and each module's event counts.
func (r *restoreCommand) writeRestoreResult(w io.Writer, done backup.RestoreResult, from string, point *archive.RestorePoint) error {
	dir, at := r.reader.settings.Config.Data.Dir, done.Manifest.TakenAt.Format(time.RFC3339)
	if done.Finished {
		fmt.Fprintf(w, "finished the interrupted restore of %s: data dir %s now has the data of %s\n", from, dir, at)
	} else {
		fmt.Fprintf(w, "data dir %s now has the data of %s, from %s\n", dir, at, from)
	}
	writeRestorePoint(w, point, r.reader.at.Time)
	r.metadata.writeMissingModules(w, point, done.Manifest)
	if point != nil && !continuesBackup(dir, point) {
		fmt.Fprintln(w, "a node on this data dir begins a continuous backup of its own, and never deletes the original's. If this is no rehearsal, "+
			"repeat the command with --replace --original-is-gone before you start the node, or delete the old generations yourself later")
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
	t := terminal.NewTable("MODULE", "TO DELIVER", "PARKED", "HANDLED")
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
