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
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/sqlconn"
	"holon/modules/runtime/db/sqlite"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/encoding/uuidv7"
	"holon/transport/runtime/tenancy"
)

// exportedEvent is the JSON form of an event in the file that exportEvents writes.
type exportedEvent struct {
	model.Event
	Tenant string          `json:"tenant,omitempty"`
	Data   json.RawMessage `json:"data"`
}

// ExplainModuleTakeover builds the error for the operator after other nodes have taken over modules of this node. If no module was taken
// over, it returns the given error unchanged.
//
// The message says which data the cluster now uses, and what to do. Events that may exist only on this node are exported to a file in
// the data dir. The node's databases must be closed.
func ExplainModuleTakeover(ctx context.Context, fault error, lost []*cluster.TakenError, dataDir string) error {
	if len(lost) == 0 {
		return fault
	}
	text, modules, nodes := make([]string, len(lost)), make([]string, len(lost)), make([]string, len(lost))
	for i, taken := range lost {
		text[i], modules[i], nodes[i] = describeModuleTakeover(ctx, taken, dataDir), taken.Module, taken.Winner.Node
	}
	slices.Sort(nodes)
	return &exit.Error{Code: exit.InUse, Text: strings.Join(text, "\n"), Next: fmt.Sprintf(
		"leave this node stopped, or run it without %[1]s (--modules). To use this node's data instead, stop %[2]s and start here with "+
			"--new-store %[1]s: what was written there is lost then", strings.Join(modules, ","), strings.Join(slices.Compact(nodes), ", "))}
}

// describeModuleTakeover explains that another node has taken over one of this node's modules. It also exports the module's events that the
// other node may lack.
func describeModuleTakeover(ctx context.Context, taken *cluster.TakenError, dataDir string) string {
	lost, winner, file := taken.Lost, taken.Winner, filepath.Join(dataDir, store.FileOf(taken.Module))
	text := fmt.Sprintf("node %s at %s now runs module %s, in place of this node.\n", winner.Node, winner.Addr, taken.Module)
	var since time.Time // zero exports all events, because the age of a restored backup is unknown
	if winner.Epoch > lost.Epoch && (lost.Epoch == 0 || winner.Settled.After(lost.Settled)) {
		text += fmt.Sprintf("    The cluster uses the data there, in store %s, which replaced the one here at %s (by a restore or with --new-store).\n",
			winner.StoreID, time.Unix(int64(winner.Epoch), 0).UTC().Format(time.RFC3339))
	} else {
		since = uuidv7.Time(lost.Boot)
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

// exportEvents writes a module's events since the given time to a new file in the data dir, one JSON object per line. It returns their
// number and the file's path. If there are none, it writes no file.
func exportEvents(ctx context.Context, dataDir, module string, since time.Time) (count int, path string, err error) {
	var buf bytes.Buffer
	encode := json.NewEncoder(&buf)
	err = sqlite.View(ctx, filepath.Join(dataDir, store.FileOf(module)), module, func(ctx context.Context, db sqlconn.DBTX) error {
		return eventlog.ForEachEventSince(ctx, db, since, func(e model.Event) error {
			count++
			key, tenant := tenancy.Split(e.Key)
			e.Key = key
			return encode.Encode(exportedEvent{Event: e, Tenant: tenant.ID, Data: e.Data})
		})
	})
	if err != nil || count == 0 {
		return 0, "", err
	}
	path = filepath.Join(dataDir, fmt.Sprintf("%s-only-here-%s.jsonl", module, time.Now().UTC().Format("20060102T150405Z")))
	return count, path, datadir.CreateSyncedFile(path, buf.Bytes())
}
