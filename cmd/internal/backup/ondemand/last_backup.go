package ondemand

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"slices"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
)

const lastBackupFile = "backup.json"

func writeLastBackup(last *admin.LastBackup, log *slog.Logger, writeFile func(text []byte) error) {
	text, err := json.Marshal(last)
	if err == nil {
		err = writeFile(text)
	}
	if err != nil {
		log.Warn("the backup is valid, but its folder could not be recorded", "err", err)
	}
}

// readLastBackup returns what a folder says, nil for nothing. That of a node knows its last backup, and the data dir the last one of
// stopped modules.
func readLastBackup(folder string) *admin.LastBackup {
	raw, err := os.ReadFile(filepath.Join(folder, lastBackupFile))
	var l admin.LastBackup
	if err != nil || json.Unmarshal(raw, &l) != nil {
		return nil
	}
	return &l
}

// loadLastBackup returns the last backup of this node, running or stopped, nil for none.
func (m *Manager) loadLastBackup() *admin.LastBackup {
	var sqliteModules []string
	for _, db := range m.Stores() {
		if !db.Shared() {
			sqliteModules = append(sqliteModules, db.Module())
		}
	}
	own, stopped := readLastBackup(m.Folder.Path), readLastBackup(m.Node.DataDir)
	if len(sqliteModules) > 0 && containsModules(stopped, sqliteModules) && (own == nil || stopped.TakenAt.After(own.TakenAt)) {
		return stopped
	}
	return own
}

func containsModules(l *admin.LastBackup, modules []string) bool {
	return l != nil && !slices.ContainsFunc(modules, func(m string) bool { return !slices.Contains(l.Modules, m) })
}

// newestBackup returns the last backup that was taken in the data dir of all these modules and that is still there,
// nil for none.
func newestBackup(dataDir string, modules []string) *admin.LastBackup {
	folders := []string{dataDir}
	nodes, _ := os.ReadDir(filepath.Join(dataDir, admin.NodesDir)) // where none can be read, none is known
	for _, f := range nodes {
		folders = append(folders, filepath.Join(dataDir, admin.NodesDir, f.Name()))
	}
	var newest *admin.LastBackup
	for _, folder := range folders {
		l := readLastBackup(folder)
		if !containsModules(l, modules) {
			continue
		}
		if _, err := os.Stat(l.Dir); err == nil && (newest == nil || l.TakenAt.After(newest.TakenAt)) {
			newest = l
		}
	}
	return newest
}

// recordStoppedBackup records the backup in the data dir, for its owner to read.
func recordStoppedBackup(dataDir string, last *admin.LastBackup, log *slog.Logger) {
	writeLastBackup(last, log, func(text []byte) error { return datadir.ReplaceForOwner(filepath.Join(dataDir, lastBackupFile), text) })
}
