package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/deploy/migrate"
	"holon/transport/runtime/formats"
)

// backupReader finds and verifies the backup that a command's flags name. The commands `restore`, `backup ls` and `backup verify` use
// it.
//
// There are two kinds of backup:
//   - A one-time backup is a folder written by `holon backup`, and holds one point in time.
//   - A continuous backup receives every change, so it can be restored to many points in time, called restore points.
//
// A continuous backup consists of generations. A generation is one full copy of a node's databases, plus the changes after that copy.
// A history is a series of generations of the same data. In all methods, a nil *archive.RestorePoint stands for a one-time backup.
type backupReader struct {
	cmd      *cobra.Command
	settings *settings.Settings
	// These three fields hold the flags --from, --at and --only. --from defaults to the setting backup.to, and --only defaults to all
	// modules.
	from        string
	at          restoreTimeFlag
	only        []string
	openTargets []*target.Target
}

// withBackupReader sets up the command c to read a backup through b. It adds --from and the data dir flags. When the command runs, it
// loads the settings, calls the function run, and closes the reader.
func withBackupReader(e program.CommandEnvironment, c *cobra.Command, b *backupReader, run func() error) *cobra.Command {
	c.Args = cmdutil.ArgsFromUsage
	c.RunE = func(c *cobra.Command, _ []string) (err error) {
		if b.settings, err = settings.Load(c, e); err != nil {
			return err
		}
		if b.from == "" && b.settings.Config.Backup.To == "" {
			return exit.UsageError(c, "backup.to is not set, so "+c.Name()+" needs --from DIR, the folder of a backup, or --from ADDRESS, that of a continuous backup")
		}
		b.cmd = c
		defer b.close()
		return run()
	}
	cmdutil.AddDataDirFlags(c)
	c.Flags().StringVar(&b.from, "from", "", "folder of a backup, or address of a continuous backup (default backup.to)")
	return c
}

// openBackupStorage opens the folder or S3 bucket that holds a continuous backup. An empty address means the setting backup.to. The target
// stays open until b.close is called.
func (b *backupReader) openBackupStorage(address string) (*target.Target, error) {
	t, err := settings.OpenBackupTarget(b.settings, address)
	if err == nil {
		b.openTargets = append(b.openTargets, t)
	}
	return t, err
}

func (b *backupReader) close() {
	for _, t := range b.openTargets {
		t.Close()
	}
}

// isOneTimeBackup reports whether --from names a one-time backup made by `holon backup`, rather than a continuous backup. For a missing
// or unreadable folder it returns true, unless the path is recognizably that of a continuous backup.
func (b *backupReader) isOneTimeBackup() bool {
	if b.from == "" || strings.Contains(b.from, "://") || strings.HasPrefix(strings.ToLower(b.from), "s3:") {
		return false
	}
	if !b.lacksManifest() {
		return true
	}
	if abs, err := filepath.Abs(b.from); err == nil && (archive.IsGenerationAddress(abs) || abs == b.settings.Config.Backup.To) {
		return false
	}
	for _, pattern := range []string{archive.GenerationFile, "*Z-*", "*/*Z-*"} {
		found, _ := fs.Glob(os.DirFS(b.from), pattern) // fails only for an invalid pattern
		if slices.ContainsFunc(found, func(name string) bool { return name == archive.GenerationFile || archive.IsGenerationAddress(name) }) {
			return false
		}
	}
	return true
}

func (b *backupReader) lacksManifest() bool {
	_, err := os.Stat(filepath.Join(b.from, "manifest.json"))
	return b.from != "" && errors.Is(err, fs.ErrNotExist)
}

// checkNoRestoreTimeGiven returns a usage error if --at is set. Call it for a one-time backup, which holds only one point in time.
func (b *backupReader) checkNoRestoreTimeGiven() error {
	if b.at.IsZero() {
		return nil
	}
	return exit.UsageError(b.cmd, "--at needs a continuous backup, and there is none in "+b.from)
}

// backupCatalog lists the generations in a continuous backup, and records which of them belong to the local data dir. A generation is
// one full copy of a node's databases, plus the changes after that copy.
type backupCatalog struct {
	*archive.Catalog
	address string
	// ownGenerations identifies the full copies in the backup that were made from the local data dir. It is empty if --from is set.
	ownGenerations []archive.ID
	// skippedNodes are the nodes whose backups findBackupHistories has ignored, because they do not belong to the local data dir. It is
	// empty if --from is set.
	skippedNodes []string
}

// isFromLocalDataDir reports whether the series of backups h was made from the local data dir.
func (s *backupCatalog) isFromLocalDataDir(h *archive.History) bool {
	return slices.ContainsFunc(h.Generations, func(g *archive.Generation) bool { return slices.Contains(s.ownGenerations, g.ID) })
}

// openCatalog opens the continuous backup, and lists the full copies of databases that it holds.
func (b *backupReader) openCatalog() (*backupCatalog, error) {
	t, err := b.openBackupStorage(b.from)
	if err != nil {
		return nil, err
	}
	c, err := archive.OpenCatalog(b.cmd.Context(), t, b.openBackupStorage)
	if err != nil {
		return nil, exit.Errorf("check the address and the settings backup.s3.*: holon config show", "%v", err)
	}
	s := &backupCatalog{Catalog: c, address: t.String()}
	if b.from == "" {
		for _, module := range b.settings.ClusterModules() {
			record, _ := archive.ReadModuleState(b.settings.Config.Data.Dir, module) // without the record, the operator may have to give --from
			if record.Generation != "" {
				s.ownGenerations = append(s.ownGenerations, record.Generation)
			} else {
				s.ownGenerations = append(s.ownGenerations, record.Follows...)
			}
		}
	}
	return s, nil
}

// findBackupHistories returns the backup histories that match the flags, or an error if there are none. A history is the series of
// backups of one node's data over time.
//
// Without --from, it considers only the nodes that have backed up the local data dir. If there are none, it uses the node name in the
// settings.
func (b *backupReader) findBackupHistories() (*backupCatalog, []*archive.History, error) {
	s, err := b.openCatalog()
	if err != nil {
		return nil, nil, err
	}
	var nodes []string
	for _, id := range s.ownGenerations {
		nodes = append(nodes, id.Node())
	}
	if name := b.settings.Config.Name; b.from == "" && len(nodes) == 0 && name != "" {
		nodes = []string{name}
	}
	ofNodes := ""
	if slices.Sort(nodes); len(nodes) > 0 {
		for _, g := range s.Generations {
			if node := g.ID.Node(); !slices.Contains(nodes, node) && !slices.Contains(s.skippedNodes, node) {
				s.skippedNodes = append(s.skippedNodes, node)
			}
		}
		s.FilterByNodes(nodes...)
		ofNodes = " of node " + strings.Join(slices.Compact(nodes), " or ")
	}
	found, err := s.Histories(b.cmd.Context(), b.only)
	list := "holon backup ls --from " + terminal.ShellQuote(s.address)
	switch {
	case err != nil || len(found) > 0:
		return s, found, b.explainError(err, nil)
	case len(s.Generations) > 0:
		return nil, nil, exit.Errorf(list, "%s has no backup%s with %s", s.address, ofNodes, strings.Join(b.only, " and "))
	case len(s.Unfinished) > 0:
		return nil, nil, exit.Errorf("if the node runs, wait: holon describe shows its backup", "%s has no backup%s yet: the first copy is not complete, or %s is missing in %s",
			s.address, ofNodes, archive.GenerationFile, s.Unfinished[len(s.Unfinished)-1])
	}
	return nil, nil, exit.Errorf("check the address: it is backup.to, with or without /NODE", "%s has no backup%s", s.address, ofNodes)
}

// selectBackupToRestore returns the moment of a continuous backup that the flags select, or nil for a one-time backup. If the flags match
// several independent backups, the error lists them.
func (b *backupReader) selectBackupToRestore(replaceExisting bool) (*archive.RestorePoint, error) {
	if b.isOneTimeBackup() {
		return nil, b.checkNoRestoreTimeGiven()
	}
	s, found, err := b.findBackupHistories()
	if err == nil && slices.ContainsFunc(found, s.isFromLocalDataDir) {
		found = slices.DeleteFunc(found, func(h *archive.History) bool { return !s.isFromLocalDataDir(h) })
	}
	switch {
	case err != nil:
		return nil, err
	case len(found) > 1:
		return nil, b.ambiguousBackupError(fmt.Sprintf("%s has %d backups, and restore does not choose between them", s.address, len(found)), found)
	case b.from == "" && replaceExisting && !s.isFromLocalDataDir(found[0]):
		return nil, b.ambiguousBackupError(fmt.Sprintf("the backup in %s is not of the data in %s, so --replace needs --from", s.address, b.settings.Config.Data.Dir), found)
	}
	point, err := b.chooseRestorePoint(found[0])
	if err != nil {
		return nil, err
	}
	for _, module := range point.ArrivedLater {
		node := point.Generation.Departures[module].To
		if address := point.BackupAddress(node, module); address != "" && slices.Contains(b.only, module) {
			return nil, exit.Errorf(b.suggestedCommandLine(address, b.at.Time), "%s was on node %s at that time, and this backup has only older data of it", module, node)
		}
	}
	return point, nil
}

// chooseRestorePoint returns the latest moment to which the series of backups h can be restored. If --at is set, that moment is no
// later than --at.
func (b *backupReader) chooseRestorePoint(h *archive.History) (*archive.RestorePoint, error) {
	point, err := h.FindRestorePoint(b.cmd.Context(), b.at.Time)
	// Reject an --at in the future, which is probably a typo or in the wrong time zone.
	if err == nil && (point.IsNewest || point.ContinuedIn != "") && b.at.After(time.Now()) {
		err = h.NewOutOfRangeError(b.cmd.Context(), b.at.Time)
	}
	if left, ok := errors.AsType[*archive.AllModulesMovedError](err); ok && b.at.IsZero() {
		return left.RestorePoint, nil // all modules have moved away, but the node's move records can still be restored
	}
	return point, b.explainError(err, nil)
}

// verify checks all files of a backup, and then passes their folder to the callback. A continuous backup is first downloaded to a
// temporary folder, which is removed afterwards.
func (b *backupReader) verify(point *archive.RestorePoint, onVerified func(folder string, m backup.Manifest) error) error {
	if point == nil {
		m, err := backup.Verify(b.cmd.Context(), b.from)
		if err != nil {
			return b.explainError(err, nil)
		}
		return onVerified(b.from, m)
	}
	if len(point.Modules) == 0 {
		return b.explainError(&archive.AllModulesMovedError{RestorePoint: point}, point)
	}
	return runInterruptible(b.cmd.Context(), func(ctx context.Context) (err error) {
		dir, err := os.MkdirTemp("", "holon-verify-")
		if err != nil {
			return exit.Errorf("set TMPDIR to a folder with enough free space for the data", "cannot create a temporary folder: %v", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
		m, err := point.Fetch(ctx, dir, newProgressPrinter(b.cmd.ErrOrStderr()))
		if hasErrorType[*backup.NoSpaceError](err) || errors.Is(err, syscall.ENOSPC) {
			return exit.Errorf("set TMPDIR to a folder with more free space", "%v", err)
		} else if err != nil {
			return b.explainError(err, point)
		}
		return onVerified(dir, m)
	})
}

// explainError adds an exit code and the operator's next step to an error from reading or restoring a backup. It returns nil for nil.
func (b *backupReader) explainError(err error, point *archive.RestorePoint) error {
	if finished, ok := errors.AsType[*backup.PriorRestoreFinishedError](err); ok {
		text, code := exit.MessageAndCode(b.explainError(finished.Err, point))
		_, next, _ := strings.Cut(text, "\n  → ")
		return &exit.Error{Code: code, Text: err.Error(), Next: next}
	}
	const moved = "   (it moves them to a folder in the data dir)"
	damaged, isDamaged := errors.AsType[*archive.DamagedError](err)
	unreadable, isUnreadable := errors.AsType[*archive.UnreadableGenerationError](err)
	switch {
	case hasErrorType[*formats.NewerError](err), hasErrorType[*migrate.NewerStoreError](err):
		return err // exit.MessageAndCode has the advice for these errors
	case hasErrorType[*backup.ExistsError](err) && point != nil:
		return exit.Errorf(b.suggestedCommandLine(point.Generation.Address(), b.at.Time)+" --replace"+moved, "%v", err)
	case hasErrorType[*backup.ExistsError](err):
		return exit.Errorf(ondemand.RestoreCommand(b.from, b.settings.Config.Data.Dir, b.only)+moved, "%v", err)
	case isDamaged && !damaged.LastIntact.IsZero():
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: fmt.Sprintf("%s   (the newest instant whose files are intact, %s ago)",
			b.suggestedCommandLine(damaged.Address, damaged.LastIntact), terminal.Ago(damaged.LastIntact, time.Now()))}
	case isDamaged:
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "no earlier instant is intact: use another backup, or leave the damaged module out with holon restore --only"}
	case isUnreadable:
		return &exit.Error{Code: exit.Corrupt, Text: err.Error() + "; it may be the newest of node " + unreadable.ID.Node(),
			Next: "name another node or generation with --from; holon backup ls lists them"}
	case hasErrorType[*backup.DamagedError](err) && point != nil:
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "try an earlier instant with --at; holon backup ls shows the range"}
	case hasErrorType[*backup.DamagedError](err) && b.lacksManifest():
		return &exit.Error{Code: exit.Corrupt, Text: b.from + " is not a backup: it has no manifest.json, and no files of a continuous backup",
			Next: "give --from a folder that holon backup has made, or the address in the setting backup.to; check that its disk is mounted"}
	case hasErrorType[*backup.DamagedError](err):
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "verify another backup: holon restore --dry-run --from, with its folder"}
	case hasErrorType[*store.UnfinishedRestoreError](err):
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "repeat the command: it continues where it stopped"}
	case hasErrorType[*backup.NoSpaceError](err), errors.Is(err, syscall.ENOSPC):
		return exit.Errorf("free some space there, and repeat the command", "%v", err)
	case hasErrorType[*archive.TimeOutOfRangeError](err):
		return exit.Errorf("give a time in that range with --at, or leave it out for the newest instant; holon backup ls lists other generations", "%v", err)
	case hasErrorType[*archive.AllModulesMovedError](err):
		return exit.Errorf("restore the backups of those nodes; or take the older data of a module from this one with holon restore --only MODULE", "%v", err)
	}
	return err
}

// ambiguousBackupError returns the error for flags that do not identify one backup. It lists each candidate with the command that
// selects it.
func (b *backupReader) ambiguousBackupError(why string, found []*archive.History) error {
	next := "type the command of the one that you mean:"
	for _, h := range found {
		next += fmt.Sprintf("\n\n    %s\n      %s", b.describeBackupHistory(h), b.suggestedCommandLine(uniqueBackupAddress(h, found), b.at.Time))
	}
	if slices.ContainsFunc(found, func(h *archive.History) bool { return hasDuplicateNodeName(h, found) }) {
		next += "\n\n    " + sameNodeNameAdvice
	}
	return exit.Errorf(next, "%s", why)
}

// suggestedCommandLine returns the current command line with new values for --from and --at, to suggest to the user. Hidden flags are left out
// because they can hold secret keys, except those in repeatedHiddenFlags.
func (b *backupReader) suggestedCommandLine(from string, at time.Time) string {
	command := b.cmd.CommandPath() + " --from " + terminal.ShellQuote(from)
	if !at.IsZero() {
		command += " --at " + terminal.Timestamp(at)
	}
	b.cmd.Flags().Visit(func(f *pflag.Flag) {
		value := f.Value.String()
		if list, ok := f.Value.(pflag.SliceValue); ok {
			value = strings.Join(list.GetSlice(), ",")
		}
		switch {
		case f.Name == "from" || f.Name == "at" || f.Hidden && !slices.Contains(repeatedHiddenFlags, f.Name):
		case f.Value.Type() != "bool":
			command += " --" + f.Name + " " + terminal.ShellQuote(value)
		case value == "true":
			command += " --" + f.Name
		}
	})
	return command
}

// repeatedHiddenFlags lists the hidden flags that may appear in a suggested command. They are needed to read a backup, and are not
// secret.
var repeatedHiddenFlags = []string{"backup-s3-endpoint", "backup-s3-region", "backup-s3-use-role", "backup-s3-insecure", "ca-file"}

// describeBackupHistory summarizes a series of backups in one line: its node, modules, size and time range. The line helps the
// operator to choose which series to restore.
func (b *backupReader) describeBackupHistory(h *archive.History) string {
	head := h.NewestGeneration()
	span, err := head.RestorableRange(b.cmd.Context())
	var first time.Time
	if err == nil {
		first, _, err = h.TimeRange(b.cmd.Context())
	}
	what := fmt.Sprintf("node %s with %s", head.ID.Node(), formatBackupModules(head, h.Departures(head)))
	switch {
	case err != nil:
		return fmt.Sprintf("%s: %v", what, err)
	case span.Empty():
		return what + ": files are missing"
	}
	return fmt.Sprintf("%s: %s, from %s to %s (%s ago)", what, terminal.FormatBytes(span.Bytes), terminal.Timestamp(first), terminal.Timestamp(span.Last.At), terminal.Ago(span.Last.At, time.Now()))
}

// sameNodeNameAdvice is printed if two independent backups were written under the same node name.
const sameNodeNameAdvice = "A node on a new data dir begins a backup of its own under the same name, also in a rehearsal. After a loss, choose the backup\n" +
	"    with the lost node's last write. The other is never deleted automatically: delete its generations yourself when you are sure."

// hasDuplicateNodeName reports whether another series of backups in the list has the same node name as h.
func hasDuplicateNodeName(h *archive.History, all []*archive.History) bool {
	return slices.ContainsFunc(all, func(other *archive.History) bool {
		return other != h && other.NewestGeneration().ID.Node() == h.NewestGeneration().ID.Node()
	})
}

// uniqueBackupAddress returns a value for --from that selects only h among the given series of backups. It prefers the short address,
// which ends in the node's name. If that is ambiguous, it returns the address of the newest full copy in h.
func uniqueBackupAddress(h *archive.History, all []*archive.History) string {
	address := h.NewestGeneration().Address()
	if hasDuplicateNodeName(h, all) || !strings.HasSuffix(address, string(h.NewestGeneration().ID)) {
		return address
	}
	return strings.TrimSuffix(address, "/"+path.Base(address))
}

// formatBackupModules lists the modules whose databases are in the backup g, such as "order (moved to b), user".
func formatBackupModules(g *archive.Generation, departures map[string]archive.Departure) string {
	names := g.Modules()
	for i, module := range names {
		if l, ok := departures[module]; ok {
			names[i] += " (moved to " + l.To + ")"
		}
	}
	return strings.Join(names, ", ")
}

var errInterrupted = exit.Errorf("", "the command was interrupted, and has removed its temporary copy of the data")

// runInterruptible runs a function that must delete its temporary files even if the user interrupts the command. Ctrl-C, SIGTERM and a
// closed terminal cancel the function's context instead of ending the process. A closed pipe is ignored.
//
// If the function fails after a cancellation, the result is errInterrupted. Only an error which says that the data dir has already
// changed is returned as it is.
func runInterruptible(ctx context.Context, work func(context.Context) error) error {
	ctx, stop := cmdutil.CancelOnInterrupt(ctx)
	defer stop()
	if !signal.Ignored(syscall.SIGHUP) { // under nohup, SIGHUP must stay ignored
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	defer signal.Stop(pipes)
	err := work(ctx)
	if err != nil && ctx.Err() != nil && !hasErrorType[*store.UnfinishedRestoreError](err) && !hasErrorType[*backup.PriorRestoreFinishedError](err) {
		return errInterrupted
	}
	return err
}

// minBytesForProgress is the smallest download whose progress is printed.
const minBytesForProgress = 32 << 20

// newProgressPrinter returns a callback that prints one line for each tenth of a large download.
func newProgressPrinter(w io.Writer) archive.ProgressFunc {
	shown := int64(-1)
	return func(done, total int64) {
		if total < minBytesForProgress || done*10/total == shown {
			return
		}
		if shown = done * 10 / total; done < total {
			fmt.Fprintf(w, "reading the backup: %d %% of %s\n", shown*10, terminal.FormatBytes(total))
		} else {
			fmt.Fprintf(w, "read all %s; checking the databases\n", terminal.FormatBytes(total))
		}
	}
}

func hasErrorType[E error](err error) bool {
	_, ok := errors.AsType[E](err)
	return ok
}

// findInterruptedRestore returns the saved plan of an earlier restore that did not finish. The plan counts only if it is for the same
// continuous backup and the same --only. The restore can then be finished without reading the backup, which may have changed or be
// unreachable.
func (b *backupReader) findInterruptedRestore() (swap store.Swap, ok bool) {
	plan, err := os.ReadFile(store.SwapFile(b.settings.Config.Data.Dir))
	if err != nil || formats.Decode("", plan, store.SwapFormat, &swap) != nil || !archive.IsGenerationAddress(swap.From) {
		return swap, false // backup.Restore reports an unreadable plan
	}
	t, err := b.openBackupStorage(b.from)
	return swap, err == nil && strings.HasPrefix(swap.From+"/", t.String()+"/") &&
		(len(b.only) == 0 || slices.Equal(slices.Compact(slices.Sorted(slices.Values(b.only))), swap.Modules))
}

// restoreTimeFlag holds the flag --at, the time to which a backup is restored. The zero value selects the newest data.
type restoreTimeFlag struct{ time.Time }

func (f *restoreTimeFlag) addFlag(c *cobra.Command) {
	c.Flags().Var(f, "at", "use a continuous backup's data as of this `time`: RFC 3339, local as \"2026-11-23 05:06:07\", or an age such as 10m")
}

func (f *restoreTimeFlag) Type() string { return "time" }

func (f *restoreTimeFlag) String() string {
	if f.IsZero() {
		return ""
	}
	return terminal.Timestamp(f.Time)
}

func (f *restoreTimeFlag) Set(typed string) (err error) {
	f.Time, err = parseRestoreTime(typed, time.Now())
	return err
}

// parseRestoreTime parses the value of --at: an RFC 3339 time, or an age such as "10m". A time without a zone is read in the time zone of
// now.
func parseRestoreTime(typed string, now time.Time) (time.Time, error) {
	spaced := strings.Replace(typed, "T", " ", 1)
	for _, layout := range []string{time.DateTime, "2006-01-02 15:04", time.DateTime + "Z07:00"} {
		if at, err := time.ParseInLocation(layout, spaced, now.Location()); err == nil && !at.IsZero() {
			return at, nil
		}
	}
	if at, err := admin.ParseTimeOrAge(typed, now); err == nil && !at.IsZero() {
		return at, nil
	}
	return time.Time{}, fmt.Errorf("%.64q is not a time: use 2026-11-23T05:06:07Z, the local time \"2026-11-23 05:06:07\", or an age such as 90s, 2h or 3d", typed)
}
