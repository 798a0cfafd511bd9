package ondemand

import (
	"context"
	"errors"
	"log/slog"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/backup/topology"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/backup"
	"holon/modules/runtime/db/disk"
	"holon/modules/runtime/db/store"
	"holon/modules/runtime/work/eventlog"
	"holon/transport/status"
)

// MoveAdvice is printed when the operator may be about to run a module on another node with outdated data.
const MoveAdvice = "To move a module without loss, use holon move, or stop its node first and restore a backup taken with: holon backup --move"

// BackUpStoppedModules backs up modules that no node is running. It works in the calling process. Its errors tell the operator which
// command to run next.
func BackUpStoppedModules(ctx context.Context, s *settings.Settings, stopped backup.StoppedModules, to string, log *slog.Logger) (admin.BackupReply, error) {
	m, movedFilesDir, err := backup.TakeStopped(ctx, backup.Params{
		To: to, Version: s.Program.Version, Reserve: int64(s.Config.Data.MinFree), Summary: eventlog.Summary, Log: log,
		Topology: topology.CaptureSnapshot(stopped.DataDir, log),
	}, stopped)
	if err != nil {
		return admin.BackupReply{}, explainOfflineBackupError(err, stopped)
	}
	if !stopped.Move {
		recordOfflineBackup(stopped.DataDir, &admin.LastBackup{Dir: to, TakenAt: m.TakenAt, Modules: m.Modules()}, log)
	}
	return admin.BackupReply{Dir: to, SameDisk: sameDisk(to, stopped.DataDir), MovedFilesDir: movedFilesDir, Manifest: m}, nil
}

// explainOfflineBackupError adds the next step for the operator to an error of BackUpStoppedModules.
func explainOfflineBackupError(err error, stopped backup.StoppedModules) error {
	locked, isLocked := errors.AsType[*disk.LockedError](err)
	switch hint := toStatusError(err).Details[status.DetailHint]; {
	case isLocked && locked.Owner.Node != "":
		return &exit.Error{Code: exit.InUse, Text: err.Error(),
			Next: "stop that node first: holon drain " + locked.Owner.Node + " --exit   (or leave its modules out with --only)"}
	case hint != "" && !errors.Is(err, store.ErrCorrupt):
		return exit.Errorf(hint, "%v", err)
	}
	return AddRestoreAdvice(err, stopped.DataDir, stopped.Modules)
}
