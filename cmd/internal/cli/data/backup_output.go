package data

import (
	"fmt"
	"io"
	"maps"
	"slices"
	"strconv"
	"time"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/cmd/internal/terminal"
	"holon/modules/runtime/backup"
)

// restorePointJSON is the JSON output for a restore point: a moment to which a continuous backup can be restored.
type restorePointJSON struct {
	Address    string     `json:"address"`
	Generation archive.ID `json:"generation"`
	archive.PointInTime
	Newest    bool       `json:"newest"`
	Continued archive.ID `json:"continued_in,omitempty"`
	// Left maps each module that has moved to another node to that node's name. Later lists the modules that moved to the backed-up
	// node only after the restored moment.
	Left    map[string]string `json:"left,omitempty"`
	Later   []string          `json:"later,omitempty"`
	Skipped []string          `json:"damaged_files,omitempty"`
}

// newRestorePointJSON converts a restore point for JSON output. It returns nil for nil, because a one-time backup has no restore
// points.
func newRestorePointJSON(point *archive.RestorePoint) *restorePointJSON {
	if point == nil {
		return nil
	}
	return &restorePointJSON{
		Address: point.Generation.Address(), Generation: point.Generation.ID, PointInTime: point.Instant, Newest: point.IsNewest, Continued: point.ContinuedIn,
		Left: moveDestinations(point.Departures), Later: point.ArrivedLater, Skipped: point.SkippedFiles,
	}
}

// moveDestinations returns the name of the new node for each module that has moved to another node.
func moveDestinations(departures map[string]archive.Departure) map[string]string {
	to := map[string]string{}
	for module, l := range departures {
		to[module] = l.To
	}
	return to
}

// writeVerifiedBackup prints that a backup has passed verification, and lists its contents. Only a continuous backup has a restore point.
func writeVerifiedBackup(w io.Writer, from string, point *archive.RestorePoint, m backup.Manifest, requested time.Time) error {
	of := "node " + m.Node
	if m.Stopped {
		of = "a stopped node"
	}
	if point != nil {
		from = point.Generation.Address()
	}
	fmt.Fprintf(w, "backup %s is good: %s as of %s, %s ago\n", from, of, m.TakenAt.Format(time.RFC3339), terminal.Ago(m.TakenAt, time.Now()))
	writeRestorePoint(w, point, requested)
	metadata, _ := parseRestoreMetadata(point, m) // a restore reports invalid metadata
	metadata.writeMissingModules(w, point, m)
	fmt.Fprintln(w)
	return writeDatabaseTable(w, m)
}

// writeRestorePoint prints the moment to which a continuous backup is restored, compared with the time that the user requested. It
// also names the modules that ran on other nodes at that moment. It prints nothing for a nil restore point.
func writeRestorePoint(w io.Writer, point *archive.RestorePoint, requested time.Time) {
	if point == nil {
		return
	}
	switch at := terminal.Timestamp(point.Instant.At); {
	case point.ContinuedIn != "":
		fmt.Fprintf(w, "the instant is %s, but generation %s has LATER data: holon backup ls prints its address\n", at, point.ContinuedIn)
	case slices.ContainsFunc(point.ArrivedLater, func(module string) bool { return slices.Contains(point.Modules, module) }):
		fmt.Fprintf(w, "the instant is %s, which is EARLIER than the time that you asked for\n", at)
	case requested.IsZero():
		fmt.Fprintf(w, "the instant is %s, the newest that all modules have\n", at)
	case point.IsNewest:
		fmt.Fprintf(w, "the instant is %s, the newest of all: the backup has no change between then and %s\n", at, terminal.Timestamp(requested))
	default:
		fmt.Fprintf(w, "the instant is %s, the last that the backup has up to %s\n", at, terminal.Timestamp(requested))
	}
	if point.IsNewest && point.UnfinishedBackupAddress() != "" {
		fmt.Fprintf(w, "the node has begun a later copy, which is not complete or has lost its %s: %s\n", archive.GenerationFile, point.UnfinishedBackupAddress())
	}
	for _, module := range slices.Sorted(maps.Keys(point.Departures)) {
		if slices.Contains(point.Modules, module) {
			fmt.Fprintf(w, "%s has moved to node %s, and this data lacks what it wrote there. To replace that, stop node %[2]s before you start this one\n",
				module, point.Departures[module].To)
		}
	}
	for _, module := range point.ArrivedLater {
		if slices.Contains(point.Modules, module) {
			fmt.Fprintf(w, "%s moved to node %s after this instant, and came back later. That node's backup has the time between\n", module, point.Generation.Departures[module].To)
		} else {
			fmt.Fprintf(w, "not in the backup: %s, which came to node %s after this instant. Restore it with --only %s, and a later --at or the backup of the node that had it\n", module, point.Node(), module)
		}
	}
	for _, file := range point.SkippedFiles {
		fmt.Fprintf(w, "a damaged file was skipped, because other files have its data; check the disk of the backup: %s\n", file)
	}
}

// writeDatabaseTable prints a table of the databases in a backup.
func writeDatabaseTable(w io.Writer, m backup.Manifest) error {
	t := terminal.NewTable("MODULE", "SIZE", "ROWS", "EVENTS", "OPEN", "PARKED", "RECEIPTS", "SHA-256")
	for _, s := range m.Stores {
		rows := int64(0)
		for _, n := range s.Rows {
			rows += n
		}
		cells := []string{s.Module, terminal.FormatBytes(s.Bytes), strconv.FormatInt(rows, 10)}
		for _, what := range []string{"events", "open", "parked", "receipts"} {
			cells = append(cells, strconv.FormatInt(s.Summary[what], 10))
		}
		t.Row(append(cells, s.SHA256[:12])...)
	}
	return t.Print(w)
}
