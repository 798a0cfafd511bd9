package operate

import (
	"bufio"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/erasure"
	"holon/transport/runtime/wake"
)

// eraseCommand is one run of holon tenants erase.
type eraseCommand struct {
	env    program.CommandEnvironment
	finder cmdutil.NodeFinder
	output terminal.OutputFormat

	exportFile                            string
	isConfirmed, skipsExport, allowsEmpty bool

	cobra  *cobra.Command
	tenant string
	node   admin.Client
}

func newEraseCommand(e program.CommandEnvironment) *cobra.Command {
	o := &eraseCommand{env: e}
	o.cobra = &cobra.Command{
		Use: "erase ID", Short: "delete a tenant's rows, events, timers, runs and stored replies for good",
		Long: "erase closes a tenant in all modules, waits for its running work, and deletes its data. This cannot be undone, and the ID can " +
			"never be used again. If the owner of a table is unclear, erase changes nothing.\n\n" +
			"The command waits until the erasure is complete, and prints what it waits for. If you interrupt it, the erasure goes on. But with " +
			"--export, nothing is deleted until the file is written: then repeat the command.\n\n" +
			"For a tenant that is erased already, erase repeats all steps.",
		Example: "  holon tenants erase acme --export acme.jsonl\n  holon tenants erase acme --yes -o json",
		Args:    cmdutil.ArgsFromUsage,
		RunE: func(_ *cobra.Command, args []string) error {
			o.tenant = args[0]
			return o.run()
		},
	}
	flags := o.cobra.Flags()
	flags.StringVar(&o.exportFile, "export", "", "first write the tenant's final rows to this new `file`, as JSON Lines")
	flags.BoolVar(&o.skipsExport, "skip-export", false, "go on without the export that an earlier request has asked for")
	flags.BoolVar(&o.allowsEmpty, "allow-empty", false, "also erase a tenant of which no module has a row")
	flags.BoolVar(&o.isConfirmed, "yes", false, "do not ask for confirmation")
	o.cobra.MarkFlagsMutuallyExclusive("export", "skip-export")
	o.finder.AddFlags(o.cobra)
	o.output.AddFlag(o.cobra)
	return o.cobra
}

func (o *eraseCommand) run() (err error) {
	hasExport := o.cobra.Flags().Changed("export")
	if hasExport && o.exportFile == "" { // as from an unset variable of the shell
		return exit.UsageError(o.cobra, "--export needs the name of a file")
	}
	if o.node, err = o.finder.Find(o.cobra, o.env, true); err != nil {
		return err
	}
	if err := o.confirm(); err != nil {
		return err
	}
	choice := erasure.WithoutExport
	switch {
	case o.skipsExport:
		choice = erasure.SkipExport
	case hasExport:
		if err := o.export(); err != nil {
			return err
		}
		choice = erasure.ExportWritten
	}
	if err := o.request(choice); err != nil {
		return err
	}
	report, err := o.waitWhile(func(r erasure.Report) bool { return r.State != erasure.StateComplete })
	if err != nil {
		return err
	}
	return o.print(report)
}

func (o *eraseCommand) confirm() error {
	if o.isConfirmed {
		return nil
	}
	if !terminal.IsTerminal(o.env.In) {
		return exit.UsageError(o.cobra, "an erasure cannot be undone, so without a terminal it needs --yes")
	}
	fmt.Fprintf(o.cobra.ErrOrStderr(), "This deletes all data of the tenant %s for good. To confirm, type its ID: ", o.tenant)
	if lines := bufio.NewScanner(o.env.In); !lines.Scan() || lines.Text() != o.tenant {
		return exit.Errorf("", "nothing was erased: that is not the tenant's ID")
	}
	return nil
}

func (o *eraseCommand) request(choice erasure.ExportChoice) error {
	req := erasure.Request{Tenant: o.tenant, Export: choice, SweepsAgain: true, NeedsRows: !o.allowsEmpty}
	err := o.node.Post(o.cobra.Context(), admin.ErasePath, req, new(erasure.Report))
	refusal, isRefused := errors.AsType[*admin.ResponseError](err)
	switch {
	case isRefused && refusal.Code == erasure.ReasonNoRows:
		return exit.Errorf("check how the ID is written; if it is right, add --allow-empty", "nothing was erased: %v", err)
	case isRefused && refusal.Code == erasure.ReasonExportPending:
		return exit.Errorf("add --export FILE, or --skip-export to delete the rows without one", "%v", err)
	}
	return err
}

// export closes the tenant, and writes its rows to a file that gets its name only when it is complete. It first creates the file, because
// closing cannot be undone.
func (o *eraseCommand) export() error {
	if _, err := os.Lstat(o.exportFile); !errors.Is(err, fs.ErrNotExist) {
		return exit.Errorf("name a new file; or if this one is the tenant's export, use --skip-export", "%s exists already", o.exportFile)
	}
	folder, name := filepath.Dir(o.exportFile), filepath.Base(o.exportFile)
	file, err := os.CreateTemp(folder, name+".partial-")
	if err != nil {
		return fmt.Errorf("create the export: %w", err)
	}
	defer func() { _ = os.Remove(file.Name()) }() // after a success, it has another name
	if err := errors.Join(o.closeAndCopy(file), file.Close()); err != nil {
		return err
	}
	if err := os.Rename(file.Name(), o.exportFile); err != nil {
		return err
	}
	if err := disk.SyncDir(folder); err != nil {
		return err
	}
	fmt.Fprintf(o.cobra.ErrOrStderr(), "the export is in %s\n", o.exportFile)
	return nil
}

func (o *eraseCommand) closeAndCopy(file *os.File) error {
	ctx, stop := cmdutil.CancelOnInterrupt(o.cobra.Context()) // so that the caller removes the file
	defer stop()
	defer o.cobra.SetContext(o.cobra.Context())
	o.cobra.SetContext(ctx)
	if err := o.request(erasure.AwaitExport); err != nil {
		return err
	}
	_, err := o.waitWhile(erasure.Report.AwaitsClosing)
	if err == nil {
		_, err = copyExport(ctx, o.node, o.tenant, file)
	}
	if err != nil {
		return exit.Errorf("repeat the command; the erasure deletes nothing before its export", "the export was not written: %v", err)
	}
	return nil
}

var erasurePoll = wake.Backoff{Min: 20 * time.Millisecond, Max: 500 * time.Millisecond}

// waitWhile returns the first report for which isWaiting is false. It prints each thing that the erasure waits for longer, once.
func (o *eraseCommand) waitWhile(isWaiting func(erasure.Report) bool) (erasure.Report, error) {
	path := admin.ErasurePath + "?tenant=" + url.QueryEscape(o.tenant)
	var before, printed []string
	for polls := 0; ; polls++ {
		var report erasure.Report
		if err := o.finder.Poll(o.cobra, o.env, &o.node, path, &report); err != nil {
			return report, exit.Errorf("the erasure is recorded, and goes on when its modules run; see: holon tenants erasures", "%v", err)
		}
		if !isWaiting(report) {
			return report, nil
		}
		delay := erasurePoll.Delay(polls)
		for _, reason := range report.WaitingFor {
			hasLasted := delay == erasurePoll.Max && slices.Contains(before, reason)
			if hasLasted && !slices.Contains(printed, reason) {
				fmt.Fprintf(o.cobra.ErrOrStderr(), "%s: %s\n", report.State, reason)
				printed = append(printed, reason)
			}
		}
		before = report.WaitingFor
		if err := wake.Sleep(o.cobra.Context(), delay); err != nil {
			return report, err
		}
	}
}

func (o *eraseCommand) print(report erasure.Report) error {
	if o.output == "json" {
		return terminal.PrintJSON(o.cobra, report)
	}
	table := terminal.NewTable("MODULE", "DELETED ROWS")
	for _, module := range slices.Sorted(maps.Keys(report.DeletedRows)) {
		table.Row(module, strconv.FormatInt(report.DeletedRows[module], 10))
	}
	if err := table.Print(o.cobra.OutOrStdout()); err != nil {
		return err
	}
	_, err := fmt.Fprintf(o.cobra.OutOrStdout(), "the erasure of the tenant %s is complete\n", o.tenant)
	return err
}
