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
	"holon/modules/storage"
)

// addStorageAdvice adds what to type next to the error of a start that could not use its data.
func addStorageAdvice(err error, s *settings.Settings, stores []*storage.DB) error {
	return ondemand.AdviseRestore(ondemand.AdviseMoved(settings.ExplainDatabaseError(err, s), s), s.Config.Data.Dir, storeModuleNames(stores))
}

// withDataDirAdvice is a step that may meet files in the data dir that it cannot write to, such as those of a program that root has run.
func (s *setup) withDataDirAdvice(start func(context.Context) error) func(context.Context) error {
	return func(ctx context.Context) error {
		dir, err := s.settings.Config.Data.Dir, start(ctx)
		locked, isLocked := errors.AsType[*storage.LockedError](err)
		switch {
		case !isLocked:
			return datadir.ExplainDirError(err, dir)
		case locked.Owner.Node == "":
			return fmt.Errorf("another process is using the data dir %s\n    %w", dir, locked)
		default:
			return fmt.Errorf("node %s is using the data dir %s\n    %w", locked.Owner.Node, dir, locked)
		}
	}
}

// explainReplaced gives the fault that stopped the node its reason where others have taken its place.
func (n *node) explainReplaced(ctx context.Context, fault error) error {
	if fault == nil {
		return nil
	}
	lost, modules := n.parts.graph.Network.cluster.LostHomes(), slices.Clone(n.setup.refusedModules)
	for _, taken := range lost {
		modules = append(modules, taken.Module)
	}
	return n.setup.excludeMovedModules(homecheck.ExplainReplaced(context.WithoutCancel(ctx), fault, lost, n.setup.identity.DataDir), modules)
}

// excludeMovedModules has the next start go without those of the modules that only a move had placed here: no flag could take them away.
func (s *setup) excludeMovedModules(cause error, modules []string) error {
	modules = slices.DeleteFunc(slices.Clone(modules), s.process.settings.Runs)
	exitErr, ok := errors.AsType[*exit.Error](cause)
	if len(modules) == 0 || !ok {
		return cause
	}
	if err := s.moveJournal.MarkRefused(modules); err != nil {
		return errors.Join(cause, err)
	}
	exitErr.Next += fmt.Sprintf("\n    A move had brought %s to this node. The next start with the same flags leaves that out.", strings.Join(modules, ", "))
	return cause
}
