package node

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"

	"holon/cmd/internal/backup/ondemand"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/node/homecheck"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/moduledb"
)

// explainStorageError extends a database error of a failed start with the command that the operator should run next. It returns other
// errors unchanged.
func explainStorageError(err error, s *settings.Settings, stores []*moduledb.DB) error {
	return ondemand.AddRestoreAdvice(ondemand.AddAdviceForMovedDatabase(settings.ExplainDatabaseError(err, s), s), s.Config.Data.Dir, storeModuleNames(stores))
}

// explainDataDirErrors wraps a step that opens files in the data dir, and explains two kinds of error. If a file is locked, the error
// names the node that holds the lock. If a file is not writable, for example after a run as root, the error says how to correct that.
func (s *nodeSetup) explainDataDirErrors(start func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		dir, err := s.settings.Config.Data.Dir, start(ctx)
		locked, isLocked := errors.AsType[*disk.LockedError](err)
		switch {
		case !isLocked:
			return datadir.AddAdviceForUnwritableDir(err, dir)
		case locked.Owner.Node == "":
			return fmt.Errorf("another process is using the data dir %s\n    %w", dir, locked)
		default:
			return fmt.Errorf("node %s is using the data dir %s\n    %w", locked.Owner.Node, dir, locked)
		}
	}
}

// explainModuleTakeover adds details and advice to the error of a node that stopped because other nodes took over its modules.
//
// If holon move had brought such a module here, the node's next start leaves it out. The same goes for a module that the cluster did
// not allow to start here.
func (n *node) explainModuleTakeover(ctx context.Context, fault error) error {
	if fault == nil {
		return nil
	}
	lost, modules := n.components.graph.Network.cluster.LostHomes(), slices.Clone(n.setup.refusedModules)
	for _, taken := range lost {
		modules = append(modules, taken.Module)
	}
	return n.setup.excludeModulesFromNextStart(homecheck.ExplainModuleTakeover(context.WithoutCancel(ctx), fault, lost, n.setup.identity.DataDir), modules)
}

// excludeModulesFromNextStart keeps the node's next start from running the given modules. It notes that in the advice of the error, cause.
//
// It affects only modules that came here through holon move. The -m flag does not list such a module, so the operator has no other way
// to remove it. The method does nothing unless cause is an *exit.Error.
func (s *nodeSetup) excludeModulesFromNextStart(cause error, modules []string) error {
	modules = slices.DeleteFunc(slices.Clone(modules), s.process.settings.RunsModule)
	exitErr, ok := errors.AsType[*exit.Error](cause)
	if len(modules) == 0 || !ok {
		return cause
	}
	if err := s.moveJournal.MarkRefusedByCluster(modules); err != nil {
		return errors.Join(cause, err)
	}
	exitErr.Next += fmt.Sprintf("\n    A move had brought %s to this node. The next start with the same flags leaves that out.", strings.Join(modules, ", "))
	return cause
}
