package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/backup/continuous/target"
	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
	"holon/modules/storage/backup"
	"holon/transport/formats"
)

// backupReader reads a backup of either kind for a command. A nil *archive.Choice stands for the folder of holon backup.
type backupReader struct {
	c *cobra.Command
	s *settings.Settings
	// from is empty for backup.to.
	from   string
	at     instantFlag
	opened []*target.Target
}

func (b *backupReader) open(address string) (*target.Target, error) {
	t, err := settings.BackupTarget(b.s, address)
	if err == nil {
		b.opened = append(b.opened, t)
	}
	return t, err
}

func (b *backupReader) close() {
	for _, t := range b.opened {
		t.Close()
	}
}

var errInterrupted = exit.Errorf("", "the command was interrupted, and has removed its copy of the data")

// tidily runs work that has a copy of the data to remove. Ctrl-C, SIGTERM and a closed terminal cancel its context, and a closed
// pipe does not end the process.
func tidily(ctx context.Context, work func(context.Context) error) error {
	ctx, stop := cmdutil.UntilSignal(ctx)
	defer stop()
	if !signal.Ignored(syscall.SIGHUP) { // nohup ignores it
		ctx, stop = signal.NotifyContext(ctx, syscall.SIGHUP)
		defer stop()
	}
	pipes := make(chan os.Signal, 1)
	signal.Notify(pipes, syscall.SIGPIPE)
	defer signal.Stop(pipes)
	err := work(ctx)
	if err != nil && ctx.Err() != nil && !isA[*storage.UnfinishedRestoreError](err) && !isA[*backup.PriorRestoreFinishedError](err) {
		return errInterrupted
	}
	return err
}

// prove checks a backup in full, and calls use with the folder of its files. A continuous one is restored to a temporary folder.
func (b *backupReader) prove(choice *archive.Choice, use func(folder string, m backup.Manifest) error) error {
	if choice == nil {
		m, err := backup.Verify(b.c.Context(), b.from)
		if err != nil {
			return b.refused(err, nil, nil)
		}
		return use(b.from, m)
	}
	if len(choice.Modules) == 0 {
		return b.refused(&archive.LeftError{Choice: choice}, choice, nil)
	}
	return tidily(b.c.Context(), func(ctx context.Context) (err error) {
		dir, err := os.MkdirTemp("", "holon-verify-")
		if err != nil {
			return exit.Errorf("set TMPDIR to a folder with room for the data", "make a temporary folder: %v", err)
		}
		defer func() { err = errors.Join(err, os.RemoveAll(dir)) }()
		m, err := choice.Fetch(ctx, dir, showProgress(b.c.ErrOrStderr()))
		if isA[*backup.NoSpaceError](err) || errors.Is(err, syscall.ENOSPC) {
			return exit.Errorf("set TMPDIR to a folder with more room", "%v", err)
		} else if err != nil {
			return b.refused(err, choice, nil)
		}
		return use(dir, m)
	})
}

// feed sets where a restore gets its files, and has review see them before they are used. Named says that --only was given.
func (b *backupReader) feed(p *backup.RestoreParams, named bool, review func(folder string, m backup.Manifest) error) (*archive.Choice, error) {
	if left, ok := b.interrupted(p.Only); ok {
		p.From, p.Only = left.From, left.Modules
		p.Fetch = func(context.Context, string) (backup.Manifest, error) {
			return backup.Manifest{}, errors.New("another command has finished the interrupted restore meanwhile")
		}
		return nil, nil
	}
	choice, err := b.chooseForRestore(p.Only, p.Replace)
	if err != nil {
		return nil, err
	}
	if choice == nil {
		m, err := backup.Read(b.from)
		if err != nil {
			return nil, b.refused(err, nil, p.Only)
		}
		if p.Memo, err = encodeMemo(nil, m, named); err != nil {
			return nil, b.refused(&backup.DamagedError{Dir: b.from, Err: err}, nil, p.Only)
		}
		return nil, review(b.from, m)
	}
	p.From, p.Only = choice.Generation.Address(), choice.Modules
	p.Fetch = func(ctx context.Context, dir string) (backup.Manifest, error) {
		m, err := choice.Fetch(ctx, dir, showProgress(b.c.ErrOrStderr()))
		if err != nil {
			return backup.Manifest{}, err
		}
		return m, review(dir, m)
	}
	if p.Memo, err = encodeMemo(choice, backup.Manifest{}, named); err != nil {
		return nil, b.refused(&backup.DamagedError{Dir: p.From, Err: err}, choice, nil)
	}
	return choice, nil
}

// interrupted returns the plan of an unfinished restore from this continuous backup. Finishing it does not read the backup, which
// may have moved on, or be away.
func (b *backupReader) interrupted(only []string) (left storage.Swap, ok bool) {
	plan, err := os.ReadFile(storage.SwapFile(b.s.Config.Data.Dir))
	if err != nil || formats.Decode("", plan, storage.SwapFormat, &left) != nil || !archive.IsGeneration(left.From) {
		return left, false // Restore reports what it cannot read
	}
	t, err := b.open(b.from)
	return left, err == nil && strings.HasPrefix(left.From+"/", t.String()+"/") &&
		(len(only) == 0 || slices.Equal(slices.Compact(slices.Sorted(slices.Values(only))), left.Modules))
}

// refused adds the command to type next. It returns nil for nil.
func (b *backupReader) refused(err error, choice *archive.Choice, only []string) error {
	if finished, ok := errors.AsType[*backup.PriorRestoreFinishedError](err); ok {
		text, code := exit.Explain(b.refused(finished.Err, choice, only))
		_, next, _ := strings.Cut(text, "\n  → ")
		return &exit.Error{Code: code, Text: err.Error(), Next: next}
	}
	const moved = "   (it moves them to a folder in the data dir)"
	damaged, isDamaged := errors.AsType[*archive.DamagedError](err)
	unreadable, isUnreadable := errors.AsType[*archive.UnreadableError](err)
	switch e := err; {
	case isA[*formats.NewerError](e), isA[*storage.NewerStoreError](e):
		return err // explain knows what to do
	case isA[*backup.ExistsError](e) && choice != nil:
		return exit.Errorf(b.retyped(choice.Generation.Address(), b.at.Time)+" --replace"+moved, "%v", err)
	case isA[*backup.ExistsError](e):
		return exit.Errorf(ondemand.RestoreCommand(b.from, b.s.Config.Data.Dir, only)+moved, "%v", err)
	case isDamaged && !damaged.Earlier.IsZero():
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: fmt.Sprintf("%s   (the newest instant whose files are whole, %s ago)",
			b.retyped(damaged.Address, damaged.Earlier), terminal.Ago(damaged.Earlier, time.Now()))}
	case isDamaged:
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "no earlier instant is whole: use another backup, or leave the damaged module out with holon restore --only"}
	case isUnreadable:
		return &exit.Error{Code: exit.Corrupt, Text: err.Error() + "; it may be the newest of node " + unreadable.ID.Node(),
			Next: "name another node or generation with --from; holon backup ls lists them"}
	case isA[*backup.DamagedError](e) && choice != nil:
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "try an earlier instant with --at; holon backup ls shows the range"}
	case isA[*backup.DamagedError](e) && b.lacksManifest():
		return &exit.Error{Code: exit.Corrupt, Text: b.from + " has no backup: there is no manifest.json in it, and no generation of a continuous backup",
			Next: "check the address, and that its disk is mounted: --from is backup.to, or a folder that holon backup has made"}
	case isA[*backup.DamagedError](e):
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "verify another backup: holon restore --dry-run --from, with its folder"}
	case isA[*storage.UnfinishedRestoreError](e):
		return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "repeat the command: it continues where it stopped"}
	case isA[*backup.NoSpaceError](e), errors.Is(e, syscall.ENOSPC):
		return exit.Errorf("free some space there, and repeat the command", "%v", err)
	case isA[*archive.RangeError](e):
		return exit.Errorf("give a time in that range with --at, or leave it out for the newest instant; holon backup ls lists other generations", "%v", err)
	case isA[*archive.LeftError](e):
		return exit.Errorf("restore the backups of those nodes; or take the older data of a module from this one with holon restore --only MODULE", "%v", err)
	}
	return err
}

// retyped is the command as it was typed, with another address and time. It leaves out keys.
func (b *backupReader) retyped(from string, at time.Time) string {
	command := b.c.CommandPath() + " --from " + terminal.ShellQuote(from)
	if !at.IsZero() {
		command += " --at " + terminal.Timestamp(at)
	}
	b.c.Flags().Visit(func(f *pflag.Flag) {
		value := f.Value.String()
		if list, ok := f.Value.(pflag.SliceValue); ok {
			value = strings.Join(list.GetSlice(), ",")
		}
		switch {
		case f.Name == "from" || f.Name == "at" || f.Hidden && !slices.Contains(shownAgain, f.Name):
		case f.Value.Type() != "bool":
			command += " --" + f.Name + " " + terminal.ShellQuote(value)
		case value == "true":
			command += " --" + f.Name
		}
	})
	return command
}

// shownAgain are the hidden flags that matter for reading a backup and are not secret.
var shownAgain = []string{"backup-s3-endpoint", "backup-s3-region", "backup-s3-insecure", "ca-file"}

// isFolderBackup reports whether --from is to be read as the folder of holon backup. A folder that cannot be read counts as one.
func (b *backupReader) isFolderBackup() bool {
	if b.from == "" || strings.Contains(b.from, "://") || strings.HasPrefix(strings.ToLower(b.from), "s3:") {
		return false
	}
	if !b.lacksManifest() {
		return true
	}
	if abs, err := filepath.Abs(b.from); err == nil && (archive.IsGeneration(abs) || abs == b.s.Config.Backup.To) {
		return false
	}
	for _, pattern := range []string{archive.GenerationFile, "*Z-*", "*/*Z-*"} {
		found, _ := fs.Glob(os.DirFS(b.from), pattern) // the patterns are valid
		if slices.ContainsFunc(found, func(name string) bool { return name == archive.GenerationFile || archive.IsGeneration(name) }) {
			return false
		}
	}
	return true
}

func (b *backupReader) lacksManifest() bool {
	_, err := os.Stat(filepath.Join(b.from, "manifest.json"))
	return b.from != "" && errors.Is(err, fs.ErrNotExist)
}

// progressFrom is the size of a download from which its progress is shown.
const progressFrom = 32 << 20

// showProgress prints a line for each tenth of a large download.
func showProgress(w io.Writer) archive.Progress {
	shown := int64(-1)
	return func(done, total int64) {
		if total < progressFrom || done*10/total == shown {
			return
		}
		if shown = done * 10 / total; done < total {
			fmt.Fprintf(w, "reading the backup: %d %% of %s\n", shown*10, terminal.FormatBytes(total))
		} else {
			fmt.Fprintf(w, "read all %s; checking the databases\n", terminal.FormatBytes(total))
		}
	}
}
