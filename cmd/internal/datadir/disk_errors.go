package datadir

import (
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"syscall"

	"holon/cmd/internal/terminal"
	"holon/cmd/internal/terminal/exit"
	"holon/modules/runtime/db/disk"
	"holon/transport/status"
)

// AddAdviceForUnwritableDir adds advice to an error that means that the data dir is not writable. It returns other errors unchanged.
func AddAdviceForUnwritableDir(err error, dir string) error {
	switch path, isPath := errors.AsType[*fs.PathError](err); {
	case !isPath:
		return err
	case errors.Is(err, fs.ErrPermission):
		return explainPermissionError(err, path.Path, dir)
	case errors.Is(err, syscall.EROFS):
		return &exit.Error{Code: exit.Config, Text: err.Error(), Next: "mount a writable volume, or use another --data-dir"}
	case errors.Is(err, syscall.ENOTDIR):
		return &exit.Error{Code: exit.Config, Text: err.Error(), Next: "give a folder as --data-dir"}
	default:
		return err
	}
}

// explainPermissionError names the path that blocks this user, its owner, and the command that fixes it. A typical cause is a folder
// that a container engine has created for root.
func explainPermissionError(err error, path, dir string) error {
	dir, dirErr := filepath.Abs(dir)
	denied, pathErr := filepath.Abs(path)
	if dirErr != nil || pathErr != nil {
		return err
	}
	existingPath, info := nearestExistingPath(denied)
	if info == nil {
		return err
	}
	owner := int(info.Sys().(*syscall.Stat_t).Uid)
	userAndGroup := fmt.Sprintf("%d:%d", os.Getuid(), os.Getgid())
	const hintSuffix = "   (as root, on the machine that has the folder), or use another --data-dir"
	hint := fmt.Sprintf("chown -R %s %s", userAndGroup, terminal.ShellQuote(dir)) + hintSuffix
	switch _, statErr := os.Stat(dir); {
	case errors.Is(statErr, fs.ErrNotExist): // leave the owner of the parent folders unchanged
		hint = fmt.Sprintf("mkdir -p %s && chown %s %s", terminal.ShellQuote(dir), userAndGroup, terminal.ShellQuote(dir)) + hintSuffix
	case statErr != nil:
		hint = "use another --data-dir, in a folder that this user may enter"
	case owner == os.Getuid():
		hint = "chmod -R u+rwX " + terminal.ShellQuote(dir) + hintSuffix
	}
	return &exit.Error{Code: exit.Config, Next: hint, Text: fmt.Sprintf(
		"%s: permission denied. This program runs as user %d, and %s belongs to user %d with mode %s",
		denied, os.Getuid(), existingPath, owner, info.Mode().Perm())}
}

// nearestExistingPath returns path, or its nearest ancestor for which os.Stat succeeds. The FileInfo is nil if there is none.
func nearestExistingPath(path string) (string, fs.FileInfo) {
	info, err := os.Stat(path)
	if parent := filepath.Dir(path); err != nil && parent != path {
		return nearestExistingPath(parent)
	}
	return path, info
}

// IsDiskFull reports whether an error comes from a full disk.
func IsDiskFull(err error) bool {
	return err != nil && (errors.Is(err, syscall.ENOSPC) || errors.Is(err, syscall.EDQUOT) || status.From(err).Code == status.StorageFull)
}

// WarnIfNetworkDisk logs a warning if the data dir is on a network file system.
func WarnIfNetworkDisk(log *slog.Logger, dataDir string) {
	if kind := disk.NetworkOf(dataDir); kind != "" {
		log.Warn("the data dir is on a network disk or share: data may be damaged if its locks or syncs do not work, and the node stops working while it is unreachable",
			"data_dir", dataDir, "kind", kind, "hint", "use a disk of this machine for --data-dir, and the share for backups")
	}
}
