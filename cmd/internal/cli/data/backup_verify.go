package data

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/redact"
	"holon/configs/runtime/settingtext"
	"holon/modules/runtime/backup"
)

// verifyCommand holds the flags of `holon backup verify`, and verifies the backups.
type verifyCommand struct {
	reader backupReader
	maxAge time.Duration
	output terminal.OutputFormat
	// results has one entry for each backup that has been checked so far.
	results []verifyResult
}

// verifyResult is the result for one backup in the JSON output.
type verifyResult struct {
	Address    string            `json:"address"`
	Good       bool              `json:"good"`
	Error      string            `json:"error,omitempty"`
	AgeSeconds float64           `json:"age_seconds,omitempty"`
	Manifest   *backup.Manifest  `json:"manifest,omitempty"`
	Continuous *restorePointJSON `json:"continuous,omitempty"`
}

func newBackupVerifyCommand(e program.CommandEnvironment) *cobra.Command {
	var v verifyCommand
	c := withBackupReader(e, &cobra.Command{
		Use: "verify", Short: "check a backup by restoring it into a temporary folder",
		Long: "verify checks that a backup can be restored, and prints its time, age and row counts. It restores a continuous backup into a " +
			"temporary folder in TMPDIR, and checks every database in full. A folder from holon backup is checked in place. Nodes may run " +
			"meanwhile.\n\n" +
			"Without --from, verify checks the backups of this data dir's nodes at backup.to. With --from it checks all backups at that " +
			"address.\n\n" +
			"The exit code is 0 if all are good, 65 if files are damaged or missing, and 1 if a backup is older than --max-age or cannot be " +
			"reached. A node writes to its backup only when its data changes, so choose a --max-age longer than your quiet hours.",
		Example: "  holon backup verify --max-age 24h\n  holon backup verify --from s3://bucket/holon/shop --at 2h\n  holon backup verify --from /backups/monday",
	}, &v.reader, v.run)
	v.reader.at.addFlag(c)
	c.Flags().Func("max-age", "fail if the backup's data is older than this `duration`, such as 10m or 2d", func(typed string) (err error) {
		if v.maxAge, err = settingtext.ParseDuration(typed); err != nil || v.maxAge <= 0 {
			return fmt.Errorf("%.64q is not an age: use one such as 90s, 2h or 3d", typed)
		}
		return nil
	})
	v.output.AddFlag(c)
	return c
}

func (v *verifyCommand) run() error {
	b := &v.reader
	if b.isOneTimeBackup() {
		if err := b.checkNoRestoreTimeGiven(); err != nil {
			return err
		}
		return v.reportResults([]error{v.verifyBackup(b.from, nil)})
	}
	s, found, err := b.findBackupHistories()
	if err != nil {
		return err
	}
	if len(s.ownGenerations) > 0 {
		if found = slices.DeleteFunc(found, func(h *archive.History) bool { return !s.isFromLocalDataDir(h) }); len(found) == 0 {
			return exit.Errorf("holon describe shows why the node has not written one", "%s has no backup of the data in %s", s.address, b.settings.Config.Data.Dir)
		}
	}
	var outcomes []error
	for _, h := range found {
		err := v.verifyBackup(h.NewestGeneration().Address(), h)
		if errors.Is(err, errInterrupted) {
			return err
		}
		outcomes = append(outcomes, err)
	}
	if len(s.skippedNodes) > 0 && v.output != "json" {
		fmt.Fprintf(b.cmd.OutOrStdout(), "\nnot verified: the backups of other nodes (%s)\n  → to verify all, add --from %s\n",
			strings.Join(s.skippedNodes, ", "), terminal.ShellQuote(s.address))
	}
	return v.reportResults(outcomes)
}

// verifyBackup verifies one backup, and appends the result to v.results. The argument h is set only for a continuous backup.
func (v *verifyCommand) verifyBackup(address string, h *archive.History) (err error) {
	b, result := &v.reader, verifyResult{Address: address}
	defer func() {
		if result.Good = err == nil; err != nil {
			result.Error = redact.Secrets(err.Error())
		}
		v.results = append(v.results, result)
	}()
	began := time.Now() // the age is measured now, so that a slow check does not add to it
	var point *archive.RestorePoint
	if h != nil {
		if point, err = b.chooseRestorePoint(h); err != nil {
			return err
		}
	}
	return b.verify(point, func(_ string, m backup.Manifest) error {
		age := max(began.Sub(m.TakenAt), 0)
		result.Manifest, result.Continuous, result.AgeSeconds = &m, newRestorePointJSON(point), age.Seconds()
		if w := b.cmd.OutOrStdout(); v.output != "json" {
			if len(v.results) > 0 {
				fmt.Fprintln(w)
			}
			if err := writeVerifiedBackup(w, address, point, m, b.at.Time); err != nil {
				return err
			}
		}
		switch {
		case point != nil && len(point.SkippedFiles) > 0:
			return &exit.Error{Code: exit.Corrupt, Next: "check the disk of the backup",
				Text: fmt.Sprintf("backup %s can be restored, but has %s", address, terminal.Plural(len(point.SkippedFiles), "damaged file", "damaged files"))}
		case v.maxAge > 0 && age > v.maxAge:
			next := "holon describe shows the node's backup"
			if point != nil {
				next += ". If it shows that nothing would be lost, the node is only idle: raise --max-age. If no node writes this backup any more, delete it"
			}
			return exit.Errorf(next, "backup %s is %s old, and --max-age is %s", address, age.Round(time.Millisecond), v.maxAge)
		}
		return nil
	})
}

// reportResults ends the command after all backups are checked. It returns the error with the highest exit code, and prints the other
// errors. With -o json, it first prints all results.
func (v *verifyCommand) reportResults(outcomes []error) error {
	if v.output == "json" {
		if err := terminal.PrintJSON(v.reader.cmd, map[string][]verifyResult{"backups": v.results}); err != nil {
			return err
		}
	}
	failures := slices.DeleteFunc(outcomes, func(err error) bool { return err == nil })
	if len(failures) == 0 {
		return nil
	}
	code := func(err error) int { _, code := exit.MessageAndCode(err); return code }
	slices.SortStableFunc(failures, func(a, b error) int { return cmp.Compare(code(b), code(a)) })
	for _, err := range failures[1:] {
		line, _ := exit.MessageAndCode(err)
		fmt.Fprintln(v.reader.cmd.ErrOrStderr(), redact.Secrets(line))
	}
	return failures[0]
}
