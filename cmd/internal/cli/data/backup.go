package data

import (
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/cli/cmdutil"
	"holon/cmd/internal/node/telemetry"
	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/modules/runtime/backup"
)

// backupCommand holds the flags of `holon backup`, and takes the backup.
type backupCommand struct {
	finder        cmdutil.NodeFinder
	to            string
	stopped, move bool
	only          []string
	output        terminal.OutputFormat
}

func newBackupCommand(e program.CommandEnvironment) *cobra.Command {
	var b backupCommand
	c := &cobra.Command{
		Use: "backup --to DIR", Short: "copy a node's data into a new folder, or check a backup",
		Long: "backup copies the data of a running node into a new folder: the databases of all its modules, with their event logs. All copies " +
			"show the same moment. Writes pause for a few milliseconds at the start, and then continue. The folder appears under its name " +
			"only when the backup is complete and verified.\n\n" +
			"--stopped backs up the files of a node that was stopped or killed. No node can start with them meanwhile. --move does the same, " +
			"and then sets the files aside, so that the old node cannot use them again.\n\n" +
			"For a continuous backup, which copies every change, set backup.to. `holon backup ls` lists its contents, and `holon backup verify` " +
			"checks either kind of backup.",
		Example: "  holon backup --to /backups/$(date +%F-%H%M)\n" +
			"  holon backup --move --only order --to /backups/order    # after its node has stopped",
		Args: cmdutil.ArgsFromUsage,
		RunE: func(c *cobra.Command, _ []string) (err error) {
			b.stopped = b.stopped || b.move
			switch {
			case b.to == "":
				return exit.UsageError(c, "backup needs --to DIR, a folder that does not exist yet")
			case b.stopped && (b.finder.NodeName != "" || b.finder.AdminAddr != ""):
				return exit.UsageError(c, "--node and --admin name a running node: with --stopped or --move, name the modules with --only")
			case !b.stopped && len(b.only) > 0:
				return exit.UsageError(c, "--only needs --stopped or --move: a running node backs up all its modules")
			}
			if b.to, err = filepath.Abs(b.to); err != nil {
				return fmt.Errorf("cannot find the folder for the backup: %w", err)
			}
			if b.stopped {
				return b.backUpStoppedNode(c, e)
			}
			return b.backUpRunningNode(c, e)
		},
	}
	c.Flags().StringVar(&b.to, "to", "", "new folder for the backup, on the node's machine; its parent must exist")
	c.Flags().BoolVar(&b.stopped, "stopped", false, "back up the files of a stopped node")
	c.Flags().BoolVar(&b.move, "move", false, "like --stopped, then set the files aside so that another node can take over")
	c.Flags().StringSliceVar(&b.only, "only", nil, "with --stopped or --move: only these modules")
	b.finder.AddFlags(c)
	b.output.AddFlag(c)
	c.AddCommand(newBackupListCommand(e), newBackupVerifyCommand(e))
	return c
}

// backUpRunningNode requests a backup from a running node, which writes the files itself. Modules that use PostgreSQL are not
// included, so it prints a pg_dump command for them.
func (b *backupCommand) backUpRunningNode(c *cobra.Command, e program.CommandEnvironment) error {
	n, err := b.finder.Find(c, e, false)
	if notFound, ok := errors.AsType[*exit.Error](err); ok && b.finder.AdminAddr == "" && strings.HasPrefix(notFound.Text, "no node ") {
		return exit.Errorf(notFound.Next+"\n    To back up the files of a stopped node: holon backup --stopped --to "+terminal.ShellQuote(b.to), "%v", err)
	}
	if err != nil {
		return err
	}
	var status admin.NodeStatus
	if err := n.Get(c.Context(), "/status", &status); err != nil {
		return err
	}
	onServer, dump := pgDumpCommand(status)
	if dump != "" && !slices.ContainsFunc(status.Modules, func(m admin.ModuleStatus) bool { return m.Store != nil && m.Store.Postgres == nil }) {
		return exit.Errorf(dump, "node %s has no files to back up: a database server keeps the data of %s", status.Node, onServer)
	}
	var taken admin.BackupReply
	if err := n.PostWithTimeout(c.Context(), admin.BackupTimeout, "/backup", admin.BackupRequest{To: b.to}, &taken); err != nil {
		return err
	}
	if err := checkNotInPrivateTmp(taken.Dir); err != nil {
		return err
	}
	if b.output == "json" {
		return terminal.PrintJSON(c, taken)
	}
	w := c.OutOrStdout()
	fmt.Fprintf(w, "node %s is backed up to %s\nverified; writes paused for %s\n\n", taken.Node, backupSummary(taken), time.Duration(taken.HeldMicros)*time.Microsecond)
	if err := writeBackupReport(w, taken, status.DataDir); err != nil {
		return err
	}
	if dump != "" {
		fmt.Fprintf(w, "\nto save the data of %s on the database server: %s\n", onServer, dump)
	}
	return nil
}

// checkNotInPrivateTmp fails if the node has written its backup into a folder for temporary files that this command does not share. systemd
// gives a service such folders, and deletes them when the service stops.
func checkNotInPrivateTmp(dir string) error {
	isTemporary := strings.HasPrefix(dir, "/tmp/") || strings.HasPrefix(dir, "/var/tmp/")
	if _, err := os.Stat(filepath.Join(dir, "manifest.json")); !isTemporary || !errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	return exit.Errorf("back up to a folder that lasts, such as the service's folder for backups in /var/lib",
		"only the node sees the backup in %s. Under systemd or in a container, that folder is deleted when the node stops", dir)
}

// backUpStoppedNode backs up a node that is not running. The command itself copies the node's SQLite files.
func (b *backupCommand) backUpStoppedNode(c *cobra.Command, e program.CommandEnvironment) error {
	s, err := settings.Load(c, e)
	if err != nil {
		return err
	}
	dir := s.Config.Data.Dir
	modules, err := modulesWithSQLiteFiles(c.Context(), dir, b.only, "repeat the command with")
	if err != nil {
		return err
	}
	log, _, err := telemetry.NewLogger(e, loader.Log{Level: "warn", Format: s.Config.Log.Format})
	if err != nil {
		return err
	}
	taken, err := ondemand.BackUpStoppedModules(c.Context(), s, backup.StoppedModules{DataDir: dir, Modules: modules, Move: b.move}, b.to, log)
	if err != nil {
		return err
	}
	if b.output == "json" {
		return terminal.PrintJSON(c, taken)
	}
	w := c.OutOrStdout()
	fmt.Fprintf(w, "%s is backed up to %s\nverified\n\n", dir, backupSummary(taken))
	return writeBackupReport(w, taken, dir)
}

func backupSummary(b admin.BackupReply) string {
	return fmt.Sprintf("%s: %s of %s, as of %s", b.Dir, terminal.FormatBytes(b.Bytes()), terminal.Plural(len(b.Stores), "module", "modules"), b.TakenAt.Format(time.RFC3339Nano))
}

// writeBackupReport prints the contents of a new backup, and the command that restores it.
func writeBackupReport(w io.Writer, b admin.BackupReply, dataDir string) error {
	if err := writeDatabaseTable(w, b.Manifest); err != nil {
		return err
	}
	metadata, _ := parseRestoreMetadata(nil, b.Manifest) // a restore reports invalid metadata
	metadata.writeMissingModules(w, nil, b.Manifest)
	if b.MovedFilesDir != "" {
		fmt.Fprintf(w, "\nno node starts with %s in %s any more. The old files are in %s; delete it when you are sure\n", strings.Join(b.Modules(), ", "), dataDir, b.MovedFilesDir)
		_, err := fmt.Fprintf(w, "\nnext, where the new node is to run: holon restore --from %s --data-dir NEW\n", terminal.ShellQuote(b.Dir))
		return err
	}
	if b.SameDisk {
		fmt.Fprintln(w, "\nit is on the same disk as the data: copy it to another machine, or both are lost with the disk")
	}
	_, err := fmt.Fprintf(w, "\nto restore it, stop the node and type: %s\n", ondemand.RestoreCommand(b.Dir, dataDir, nil))
	return err
}

// pgDumpCommand returns a pg_dump command that saves all of a node's PostgreSQL data in one snapshot. It also returns the names of the
// modules that use PostgreSQL. Both results are empty if no module does.
func pgDumpCommand(s admin.NodeStatus) (modules, command string) {
	var names []string
	var server, schemas, underCompose, aboutPolicies string
	var hasAdopted bool
	for _, m := range s.Modules {
		if m.Store != nil && m.Store.Postgres != nil {
			names, server, schemas = append(names, m.Name), m.Store.Postgres.Address, schemas+` -n '"`+m.Store.Postgres.Schema+`"'`
			hasAdopted = hasAdopted || m.Store.Postgres.Adopted != ""
			if hidden := m.Store.Postgres.HiddenTables; hidden != "" {
				aboutPolicies = "\n    Policies hide rows of " + hidden + " from the node's role, so run it as a superuser or a role with BYPASSRLS. " +
					"With modules.Tenant and without FORCE, the node's role can dump them."
			}
		}
	}
	if hasAdopted {
		schemas = "" // dump the whole database, because adopted tables may need extensions and other schemas
	}
	if len(names) == 0 {
		return "", ""
	}
	// Split the address with a regular expression, because the host may be a Unix socket's folder, and the database name may contain a
	// colon.
	if at := postgresAddressPattern.FindStringSubmatch(server); at != nil {
		if at[1] == "postgres" { // the service of the generated compose files, whose name only containers can resolve
			underCompose = fmt.Sprintf("\n    Under Compose: docker compose --project-directory deploy exec -T postgres pg_dump -U %[1]s -Fc %[1]s > ../%[1]s.dump", terminal.ShellQuote(at[3]))
		}
		server = fmt.Sprintf("-h %s -p %s -d %s", terminal.ShellQuote(at[1]), at[2], terminal.ShellQuote(at[3]))
	}
	return strings.Join(names, ", "), fmt.Sprintf("pg_dump %s%s -Fc -f %s.dump", server, schemas, strings.Join(names, "-")) + underCompose + aboutPolicies
}

// postgresAddressPattern splits HOST:PORT/DATABASE into its three parts.
var postgresAddressPattern = regexp.MustCompile(`^\[?(.*?)\]?:(\d+)/(.*)$`)
