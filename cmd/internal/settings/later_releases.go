package settings

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/transport/formats"
)

// knownSettingsRecord is the content of KnownSettingsFile. It lists the settings of the releases that have run on this data.
type knownSettingsRecord struct {
	formats.Mark
	// Settings maps the key of each setting to the last release that had it.
	Settings map[string]string `json:"settings"`
}

const (
	// KnownSettingsFile is the name of the record in the node's folder.
	KnownSettingsFile   = "settings.json"
	knownSettingsFormat = 1
)

// RecordKnownSettings stores the keys of this release's settings in the node's folder. After a rollback, an earlier release uses them
// to distinguish a newer setting from a typo. Keys that other releases have recorded are kept, and the file remains when the node
// stops.
func RecordKnownSettings(f *datadir.NodeDir, dataDir string, known []string, release string) error {
	n := knownSettingsRecord{Mark: formats.Mark{Format: knownSettingsFormat, Release: release}, Settings: laterReleaseSettings(dataDir, known)}
	for _, name := range known {
		n.Settings[name] = release
	}
	raw, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return f.WriteFile(KnownSettingsFile, raw)
}

// HasStartedBefore reports whether an earlier start in the folder got as far as RecordKnownSettings.
func HasStartedBefore(f *datadir.NodeDir) bool {
	_, err := os.Stat(filepath.Join(f.Path, KnownSettingsFile))
	return err == nil
}

// laterReleaseSettings returns the recorded settings in a data dir that are not in known, each with its release. It skips unreadable
// records, so their settings are rejected like any unknown key.
func laterReleaseSettings(dataDir string, known []string) map[string]string {
	later := map[string]string{}
	paths, _ := filepath.Glob(filepath.Join(dataDir, admin.NodesDir, "*", KnownSettingsFile)) // Glob fails only for a bad pattern
	for _, path := range paths {
		raw, err := os.ReadFile(path)
		var n knownSettingsRecord
		if err != nil || formats.Decode(path, raw, knownSettingsFormat, &n) != nil {
			continue
		}
		for name, release := range n.Settings {
			if _, has := slices.BinarySearch(known, name); !has {
				later[name] = release
			}
		}
	}
	return later
}
