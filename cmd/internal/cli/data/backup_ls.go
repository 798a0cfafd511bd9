package data

import (
	"fmt"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/program"
	"holon/cmd/internal/terminal"
	"holon/modules/runtime/backup"
)

// backupListRow is one row of `holon backup ls`. It describes one full copy of a node's databases, together with the changes backed up
// after that copy.
type backupListRow struct {
	ID      archive.ID `json:"id"`
	Node    string     `json:"node"`
	Address string     `json:"address"`
	Release string     `json:"release,omitempty"`
	archive.RestorableRange
	// Current is true if this row is the latest full copy of its data, so that no later copy has replaced it.
	Current bool `json:"current"`
	// Replicas maps each module to the URL from which the tool Litestream can restore its database. Left maps each module that has
	// moved to another node to that node's name.
	Replicas map[string]string `json:"replicas"`
	Left     map[string]string `json:"left,omitempty"`
	Error    string            `json:"error,omitempty"`
}

// backupListing is the JSON output of `holon backup ls`.
type backupListing struct {
	Address     string          `json:"address"`
	Generations []backupListRow `json:"generations"`
	Unfinished  []string        `json:"unfinished,omitempty"`
	Unreadable  []string        `json:"unreadable,omitempty"`
	// Folder is set instead of Generations if the address is a one-time backup made by `holon backup`. It describes that backup's
	// contents.
	Folder *backup.Manifest `json:"folder,omitempty"`
}

func newBackupListCommand(e program.CommandEnvironment) *cobra.Command {
	var b backupReader
	var output terminal.OutputFormat
	c := withBackupReader(e, &cobra.Command{
		Use: "ls", Short: "list what a continuous backup can restore",
		Long: "ls lists what a continuous backup can restore, for all nodes in it. Each row is a generation: one full copy of a node's data and " +
			"the changes after it, with the time that they cover.\n\n" +
			"For each node, ls prints the restore command, and each module's address for Litestream. It does not check the data; holon backup " +
			"verify does.",
		Example: "  holon backup ls\n  holon backup ls --from s3://bucket/holon",
	}, &b, func() error {
		if b.isOneTimeBackup() {
			return listOneTimeBackup(&b, output)
		}
		return listContinuousBackup(&b, output)
	})
	output.AddFlag(c)
	return c
}

func listOneTimeBackup(b *backupReader, output terminal.OutputFormat) error {
	m, err := backup.Read(b.from)
	switch {
	case err != nil:
		return b.explainError(err, nil)
	case output == "json":
		return terminal.PrintJSON(b.cmd, backupListing{Address: b.from, Generations: []backupListRow{}, Folder: &m})
	}
	fmt.Fprintf(b.cmd.OutOrStdout(), "%s is a backup of one instant, %s\n\n", b.from, terminal.Timestamp(m.TakenAt))
	return writeDatabaseTable(b.cmd.OutOrStdout(), m)
}

// listContinuousBackup prints a table of a continuous backup, with one row for each full copy of a node's databases. It then prints a
// restore command for each node's data.
func listContinuousBackup(b *backupReader, output terminal.OutputFormat) error {
	s, err := b.openCatalog()
	if err != nil {
		return err
	}
	l := backupListing{Address: s.address, Generations: []backupListRow{}, Unfinished: s.Unfinished}
	for _, u := range s.Unreadable {
		l.Unreadable = append(l.Unreadable, u.Error())
	}
	s.Unreadable = nil
	histories, err := s.Histories(b.cmd.Context(), nil)
	if err != nil {
		return err
	}
	slices.SortStableFunc(s.Generations, func(a, b *archive.Generation) int { return strings.Compare(a.ID.Node(), b.ID.Node()) })
	table := terminal.NewTable("NODE", "GENERATION", "FROM", "TO", "SIZE", "MODULES")
	for _, g := range s.Generations {
		row := backupListRow{ID: g.ID, Node: g.ID.Node(), Address: g.Address(), Release: g.Release, Replicas: map[string]string{}, Left: moveDestinations(g.Departures)}
		row.Current = slices.ContainsFunc(histories, func(h *archive.History) bool { return h.NewestGeneration().ID == g.ID })
		for _, module := range g.Modules() {
			row.Replicas[module] = g.ModuleFolder(module).LitestreamURL()
		}
		if row.RestorableRange, err = g.RestorableRange(b.cmd.Context()); err != nil {
			row.Error = err.Error()
		} else if row.Empty() {
			row.Error = "files are missing"
		}
		if row.Error != "" {
			table.Row(row.Node, g.ID.Name(), terminal.Dash, terminal.Dash, terminal.Dash, formatBackupModules(g, g.Departures)+": "+row.Error)
		} else {
			table.Row(row.Node, g.ID.Name(), terminal.Timestamp(row.First.At), terminal.Timestamp(row.Last.At), terminal.FormatBytes(row.Bytes), formatBackupModules(g, g.Departures))
		}
		l.Generations = append(l.Generations, row)
	}
	if output == "json" {
		return terminal.PrintJSON(b.cmd, l)
	}
	w := b.cmd.OutOrStdout()
	if len(l.Generations) == 0 {
		fmt.Fprintf(w, "%s has nothing to restore\n", s.address)
	} else if err := table.Print(w); err != nil {
		return err
	}
	for _, h := range histories {
		fmt.Fprintf(w, "\n%s\n  holon restore --from %s\n", b.describeBackupHistory(h), terminal.ShellQuote(uniqueBackupAddress(h, histories)))
		for _, module := range h.NewestGeneration().ModulesStillOnNode() {
			fmt.Fprintf(w, "  litestream restore -o %s.db %s\n", module, terminal.ShellQuote(h.NewestGeneration().ModuleFolder(module).LitestreamURL()))
		}
	}
	if slices.ContainsFunc(histories, func(h *archive.History) bool { return hasDuplicateNodeName(h, histories) }) {
		fmt.Fprintf(w, "\n%s\n", strings.ReplaceAll(sameNodeNameAdvice, "\n    ", "\n"))
	}
	for _, address := range l.Unfinished {
		fmt.Fprintf(w, "\nnot complete: %s\n", address)
	}
	for _, failure := range l.Unreadable {
		fmt.Fprintf(w, "\ncannot %s\n", failure)
	}
	return nil
}
