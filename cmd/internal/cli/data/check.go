package data

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/backup"
	"holon/modules/runtime/deploy/migrate"
	"holon/modules/runtime/deploy/release"
)

// checkCommand holds the flags of `holon check`.
type checkCommand struct {
	reader backupReader
	output terminal.OutputFormat
}

func newCheckCommand(e program.CommandEnvironment) *cobra.Command {
	var check checkCommand
	c := &cobra.Command{
		Use: "check", Short: "say what this binary would break if it replaced the running one",
		Long: "check compares this binary with the release that has last run on the data. It counts the waiting events, timers, runs and stored " +
			"replies that a change concerns, and runs the pending migrations on a copy of the data. Give it the settings of the node, or a " +
			"backup. It runs no handler, sends nothing and blocks no table, so nodes may run meanwhile. " +
			"It ends with what it has checked, and what not.\n\n" +
			"The copy of an SQLite file goes to TMPDIR. On PostgreSQL the copy is made on the server, in a transaction that is rolled back.\n\n" +
			"The exit code is 0 if every change is safe or accepted, 1 if one is not, and 69 if the data cannot be read.",
		Example: "  holon check --data-dir /var/lib/holon\n  holon check --database postgres://holon@db/holon -o json\n" +
			"  holon check --from /backups/monday --accept loan.made:fee.jobs",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			if check.reader.settings, err = settings.Load(c, e); err != nil {
				return err
			}
			check.reader.cmd = c
			defer check.reader.close()
			return check.run()
		},
	}
	cmdutil.AddSettingFlags(c, "data-dir", "database", "database-prefix", "modules", "accept")
	c.Flags().StringVar(&check.reader.from, "from", "", "check against the folder of a backup, or the address of a continuous backup")
	check.reader.at.addFlag(c)
	check.output.AddFlag(c)
	return c
}

func (check *checkCommand) run() error {
	b := &check.reader
	if b.from == "" {
		if err := b.checkNoRestoreTimeGiven(); err != nil {
			return exit.UsageError(b.cmd, "--at needs --from, the address of a continuous backup")
		}
		return check.checkData("")
	}
	isRead := false
	point, err := b.selectBackupToRestore(false)
	if err == nil {
		err = b.verify(point, func(folder string, _ backup.Manifest) error {
			isRead = true
			return check.checkData(folder)
		})
	}
	if isRead {
		return err
	}
	return cannotCheck(err)
}

// cannotCheck keeps the exit code 1 for a change that is not safe.
func cannotCheck(err error) error {
	if errors.Is(err, migrate.ErrBadFiles) {
		return err
	}
	message, code := exit.MessageAndCode(err)
	if code != exit.Failed && code != exit.Corrupt {
		return err
	}
	text, next, _ := strings.Cut(strings.TrimPrefix(message, "holon: "), "\n  → ")
	return &exit.Error{Code: exit.Unavailable, Text: text, Next: next}
}

// checkData checks the data that the settings name, or the files in the folder of a backup.
func (check *checkCommand) checkData(backupFolder string) error {
	c := check.reader.cmd
	s := check.reader.settings
	var report release.Report
	err := runInterruptible(c.Context(), func(ctx context.Context) (err error) {
		report, err = node.CheckRelease(ctx, s, backupFolder)
		return settings.ExplainDatabaseError(err, s)
	})
	if err != nil {
		return cannotCheck(err)
	}
	foundData := slices.ContainsFunc(report.Modules, func(m release.ModuleReport) bool { return m.HasData })
	if report.Safe && !foundData { // the generated update.sh recognizes a first start by this text
		return cannotCheck(exit.Errorf("name the data with --data-dir, --database or --from", "no module has data there, so nothing was checked"))
	}
	if check.output == "json" {
		err = terminal.PrintJSON(c, report)
	} else {
		err = printReport(c.OutOrStdout(), report)
	}
	if err != nil || report.Safe {
		return err
	}
	return exit.Errorf("correct the program, or give check and run the names of the changes that you accept: --accept NAME", "this release is not safe to deploy")
}

func printReport(w io.Writer, report release.Report) error {
	t := terminal.NewTable("MODULE", "COMPARED WITH", "PENDING MIGRATIONS")
	for _, m := range report.Modules {
		last := "release " + m.LastRelease
		if !m.HasData {
			last = "nothing: it has no data here"
		} else if m.LastRelease == "" {
			last = "nothing: its data records no release yet"
		}
		migrations := "none"
		if m.Migrations != nil {
			took := time.Duration(m.Seconds * float64(time.Second)).Round(time.Millisecond)
			migrations = fmt.Sprintf("%s (%s)", strings.Join(m.Migrations, ", "), took)
		}
		t.Row(m.Module, last, migrations)
	}
	if err := t.Print(w); err != nil {
		return err
	}
	var stopping []string
	for _, f := range report.Findings {
		fmt.Fprintf(w, "\n%s  %s\n", f.Level, f)
		if f.StopsOlderNodes {
			stopping = append(stopping, "fail requests until this release has started, because of "+f.Name)
		}
	}
	fmt.Fprintln(w)
	printLabelled(w, "older nodes:", slices.Compact(stopping)) // the generated update.sh looks for this label
	printLabelled(w, "checked:", report.Checked)
	printLabelled(w, "not checked:", report.NotChecked)
	printLabelled(w, "no check sees:", report.Unseen)
	if report.Safe {
		fmt.Fprintln(w, "\nsafe to deploy")
	}
	return nil
}

// printLabelled prints indented lines, with a label before the first.
func printLabelled(w io.Writer, label string, lines []string) {
	for _, line := range lines {
		fmt.Fprintf(w, "%-15s %s\n", label, line)
		label = ""
	}
}
