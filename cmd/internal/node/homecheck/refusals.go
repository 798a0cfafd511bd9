package homecheck

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"sync"

	"holon/cluster"
	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/terminal/exit"
)

// ExplainClusterError adds an exit code and advice to an error that keeps the node out of its cluster. It returns other errors
// unchanged.
func ExplainClusterError(err error) error {
	if taken, ok := errors.AsType[*cluster.TakenError](err); ok {
		return &exit.Error{Code: exit.InUse, Text: err.Error(),
			Next: fmt.Sprintf("stop node %s, or run this node without module %s", taken.Winner.Node, taken.Module)}
	}
	if duplicate, ok := errors.AsType[*cluster.DuplicateNodeError](err); ok {
		return &exit.Error{Code: exit.InUse, Text: err.Error(), Next: "run the same command with --name " + duplicate.Node + "-2"}
	}
	if superseded, ok := errors.AsType[*cluster.SupersededError](err); ok {
		return &exit.Error{Code: exit.InUse, Text: err.Error(), Next: "nothing to do; to run both nodes, give one of them another name: --name " + superseded.Node + "-2"}
	}
	if _, ok := errors.AsType[*cluster.ClusterIDConflictError](err); ok {
		return &exit.Error{Code: exit.Config, Text: err.Error(), Next: "run with a data dir of this cluster (--data-dir), or join the cluster that the data dir belongs to (--join)"}
	}
	return err
}

// refusedStores collects the modules whose local database the cluster has rejected at the node's start. One error then lists all of
// them, so the operator does not discover them one start at a time.
type refusedStores struct {
	mu sync.Mutex
	// outdated lists the modules whose local database is an old copy, or is not the database that the cluster last used. onOtherNodes
	// maps each module that already runs elsewhere to the name of its node.
	outdated     []string
	onOtherNodes map[string]string
}

// recordIfRefused adds a module to the refused modules if err says that the cluster has rejected its database. Such an error is
// returned unchanged. Any other error gets advice for the operator from ExplainClusterError.
func (r *refusedStores) recordIfRefused(module string, err error) error {
	_, otherStore := errors.AsType[*cluster.OtherStoreError](err)
	_, oldStore := errors.AsType[*cluster.OldStoreError](err)
	taken, isTaken := errors.AsType[*cluster.TakenError](err)
	r.mu.Lock()
	defer r.mu.Unlock()
	switch {
	case otherStore || oldStore:
		r.outdated = append(r.outdated, module)
	case isTaken:
		if r.onOtherNodes == nil {
			r.onOtherNodes = make(map[string]string)
		}
		r.onOtherNodes[module] = taken.Winner.Node
	default:
		return ExplainClusterError(err)
	}
	return err
}

// modules returns the names of all refused modules, sorted.
func (r *refusedStores) modules() []string {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.Sorted(slices.Values(slices.Concat(r.outdated, slices.Collect(maps.Keys(r.onOtherNodes)))))
}

// explainRefusals adds an exit code and advice to err if the cluster has rejected any module's database. configuredModules are the modules
// that the node was to run.
func (r *refusedStores) explainRefusals(err error, configuredModules []string) error {
	refused := r.modules()
	switch {
	case len(refused) == 0:
		return err
	case len(r.onOtherNodes) > 0:
		nodes := slices.Compact(slices.Sorted(maps.Values(r.onOtherNodes)))
		next := "nothing to do if the module should stay there; to run it here, stop node " + strings.Join(nodes, ", ") + " first"
		remaining := slices.DeleteFunc(slices.Clone(configuredModules), func(m string) bool { return slices.Contains(refused, m) })
		if len(remaining) > 0 {
			next = "to run only the other modules here, run the same command with -m " + strings.Join(remaining, ",")
		}
		return &exit.Error{Code: exit.InUse, Text: err.Error(), Next: next + "\n    The data here lacks what was written there. " + ondemand.MoveAdvice}
	}
	slices.Sort(r.outdated)
	return &exit.Error{Code: exit.Corrupt, Text: err.Error(), Next: "start the node that has that data, or restore a backup of it here. " +
		"To continue with the data here, and lose what was written there, run the same command with --new-store " + strings.Join(r.outdated, ",")}
}
