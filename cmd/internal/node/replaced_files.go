package node

import (
	"log/slog"
	"os"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"holon/cmd/internal/settings"
)

// replacedFileCheckInterval is how often a running node looks for mounted files that were replaced on the host.
const replacedFileCheckInterval = 5 * time.Second

// settingFile is a file that the node's settings name, or the configuration file itself.
type settingFile struct {
	setting, path string
	// unlinked describes the file if it had no name left at the last check.
	unlinked os.FileInfo
}

// replacedFileWatcher warns about a file that is mounted into the node's container, and was replaced on the host. The mount keeps the
// old file. So a secret that the operator has removed stays valid, and a renewed certificate never arrives.
type replacedFileWatcher struct {
	files []*settingFile
	log   *slog.Logger
}

func newReplacedFileWatcher(s *settings.Settings, log *slog.Logger) *replacedFileWatcher {
	w := &replacedFileWatcher{log: log}
	w.add("config", s.File)
	for _, e := range s.Entries() {
		w.add(e.Key, s.Origin(e.Key).File)
		if e.Key == "bundle" || strings.HasSuffix(e.Key, "_file") || strings.HasSuffix(e.Key, ".file") {
			path, err := strconv.Unquote(e.Value)
			if err != nil {
				path = e.Value // it needs no quotes in YAML
			}
			w.add(e.Key, path)
		}
	}
	return w
}

// add ignores a file that has no links from the start, such as a shell's here-document, or any file on some network file systems.
func (w *replacedFileWatcher) add(setting, path string) {
	if info, err := os.Stat(path); err == nil && info.Mode().IsRegular() && !isUnlinked(info) {
		w.files = append(w.files, &settingFile{setting: setting, path: path})
	}
}

// check logs each replaced file once. The same file must be unlinked at two checks in a row, because a single check can coincide with
// an ordinary replacement, such as Kubernetes' update of a Secret.
func (w *replacedFileWatcher) check() {
	w.files = slices.DeleteFunc(w.files, func(f *settingFile) bool {
		info, err := os.Stat(f.path)
		if err != nil || !isUnlinked(info) {
			f.unlinked = nil
			return false
		}
		if !os.SameFile(f.unlinked, info) {
			f.unlinked = info
			return false
		}
		w.log.Warn("a mounted file was replaced on the host, but this node still sees the old content", "setting", f.setting, "file", f.path,
			"hint", "restart or update this container; next time write the file in place, as cat NEW > FILE does, or mount its folder")
		return true
	})
}

// isUnlinked reports whether a file has no name in any folder. Only a mount or a descriptor can still lead to such a file.
func isUnlinked(info os.FileInfo) bool {
	stat, ok := info.Sys().(*syscall.Stat_t)
	return ok && stat.Nlink == 0
}
