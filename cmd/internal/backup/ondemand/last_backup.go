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

// lastBackupFile records where and when the last backup was taken. A running node writes this file in the node's folder. A backup of
// stopped modules writes it at the top of the data dir.
const lastBackupFile = "backup.json"

// writeLastBackup encodes the description of a backup as JSON, and passes it to writeFile. A failure is only logged, because the
// backup itself is valid.
func writeLastBackup(last *admin.LastBackup, log *slog.Logger, writeFile func(text []byte) error) {
	text, err := json.Marshal(last)
	if err == nil {
		err = writeFile(text)
	}
	if err != nil {
		log.Warn("the backup is valid, but its folder could not be recorded", "err", err)
	}
}

// readLastBackup reads the lastBackupFile in a folder. It returns nil if the file is missing or unreadable.
func readLastBackup(folder string) *admin.LastBackup {
	raw, err := os.ReadFile(filepath.Join(folder, lastBackupFile))
	var l admin.LastBackup
	if err != nil || json.Unmarshal(raw, &l) != nil {
		return nil
	}
	return &l
}

// loadLastBackup returns the last backup of this node's modules, taken while the node was running or stopped. It returns nil if there
// is none.
func (m *Manager) loadLastBackup() *admin.LastBackup {
	var sqliteModules []string
	for _, db := range m.Stores() {
		if !db.Shared() {
			sqliteModules = append(sqliteModules, db.Module())
		}
	}
	own, stopped := readLastBackup(m.Folder.Path), readLastBackup(m.Node.DataDir)
	if len(sqliteModules) > 0 && backupHasAllModules(stopped, sqliteModules) && (own == nil || stopped.TakenAt.After(own.TakenAt)) {
		return stopped
	}
	return own
}

func backupHasAllModules(l *admin.LastBackup, modules []string) bool {
	return l != nil && !slices.ContainsFunc(modules, func(m string) bool { return !slices.Contains(l.Modules, m) })
}

// newestBackup returns the newest recorded backup that has all the given modules, and whose folder still exists. It returns nil if
// there is none.
func newestBackup(dataDir string, modules []string) *admin.LastBackup {
	folders := []string{dataDir}
	nodes, _ := os.ReadDir(filepath.Join(dataDir, admin.NodesDir)) // the result is only advice, so an error is ignored
	for _, f := range nodes {
		folders = append(folders, filepath.Join(dataDir, admin.NodesDir, f.Name()))
	}
	var newest *admin.LastBackup
	for _, folder := range folders {
		l := readLastBackup(folder)
		if !backupHasAllModules(l, modules) {
			continue
		}
		if _, err := os.Stat(l.Dir); err == nil && (newest == nil || l.TakenAt.After(newest.TakenAt)) {
			newest = l
		}
	}
	return newest
}

// recordOfflineBackup records a backup of stopped modules in the data dir. The file gets the data dir's owner, so that the node can
// read it.
func recordOfflineBackup(dataDir string, last *admin.LastBackup, log *slog.Logger) {
	writeLastBackup(last, log, func(text []byte) error {
		return datadir.ReplaceFileAsDirOwner(filepath.Join(dataDir, lastBackupFile), text)
	})
}
