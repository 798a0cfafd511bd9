package homecheck

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"holon/cluster"
	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/storage"
	"holon/modules/storage/eventlog"
	"holon/transport/events"
)

// exportedEvent is an event that the store of a replaced home has and the one that counts has not, as it is written down.
type exportedEvent struct {
	events.Event
	Data json.RawMessage `json:"data"`
}

// ExplainReplaced says what it means that other nodes have taken the place of this one: which data counts, what is in this node's stores
// alone, and what to do. The stores are closed. Without a lost home the fault is returned as it is.
func ExplainReplaced(ctx context.Context, fault error, lost []*cluster.TakenError, dataDir string) error {
	if len(lost) == 0 {
		return fault
	}
	text, modules, nodes := make([]string, len(lost)), make([]string, len(lost)), make([]string, len(lost))
	for i, taken := range lost {
		text[i], modules[i], nodes[i] = describeLostHome(ctx, taken, dataDir), taken.Module, taken.Winner.Node
	}
	slices.Sort(nodes)
	return &exit.Error{Code: exit.InUse, Text: strings.Join(text, "\n"), Next: fmt.Sprintf(
		"leave this node stopped, or run it without %[1]s (--modules). To use this node's data instead, stop %[2]s and start here with "+
			"--new-store %[1]s: what was written there is lost then", strings.Join(modules, ","), strings.Join(slices.Compact(nodes), ", "))}
}

// describeLostHome tells of one module.
func describeLostHome(ctx context.Context, taken *cluster.TakenError, dataDir string) string {
	lost, winner, file := taken.Lost, taken.Winner, filepath.Join(dataDir, storage.FileOf(taken.Module))
	text := fmt.Sprintf("node %s at %s now runs module %s, in place of this node.\n", winner.Node, winner.Addr, taken.Module)
	var since time.Time // nobody knows how old the backup was that the other store came from
	if winner.Epoch > lost.Epoch && (lost.Epoch == 0 || winner.Settled.After(lost.Settled)) {
		text += fmt.Sprintf("    The cluster uses the data there, in store %s, which replaced the one here at %s (by a restore or with --new-store).\n",
			winner.StoreID, time.Unix(int64(winner.Epoch), 0).UTC().Format(time.RFC3339))
	} else {
		since = admin.BootTime(lost.Boot)
		text += fmt.Sprintf("    The cluster uses the data there, in store %s. Both nodes ran the module since %s at the earliest.\n",
			winner.StoreID, since.Format(time.RFC3339))
	}
	text += fmt.Sprintf("    This node has stopped answering and keeps its own data, in %s.\n", file)
	switch n, list, err := exportEvents(ctx, dataDir, taken.Module, since); {
	case err != nil:
		text += fmt.Sprintf("    Its events could not be listed: %v", err)
	case n == 0:
		text += "    It has no events that are missing there."
	default:
		text += fmt.Sprintf("    Its %d events that may be missing there are listed in %s", n, list)
	}
	return text
}

// exportEvents lists the events of a module's store from a time on in a file of the data dir, one JSON object a line.
func exportEvents(ctx context.Context, dataDir, module string, since time.Time) (n int, path string, err error) {
	var buf bytes.Buffer
	encode := json.NewEncoder(&buf)
	err = storage.View(ctx, filepath.Join(dataDir, storage.FileOf(module)), module, func(ctx context.Context, db storage.DBTX) error {
		return eventlog.ForEachEventSince(ctx, db, since, func(e events.Event) error {
			n++
			return encode.Encode(exportedEvent{Event: e, Data: e.Data})
		})
	})
	if err != nil || n == 0 {
		return 0, "", err
	}
	path = filepath.Join(dataDir, fmt.Sprintf("%s-only-here-%s.jsonl", module, time.Now().UTC().Format("20060102T150405Z")))
	return n, path, datadir.WriteSynced(path, buf.Bytes())
}
