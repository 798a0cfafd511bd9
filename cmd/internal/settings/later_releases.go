package settings

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"

	"holon/cmd/internal/admin"
	"holon/cmd/internal/datadir"
	"holon/cmd/internal/program"
	"holon/transport/runtime/formats"
)

// knownSettingsRecord is the content of KnownSettingsFile. It lists the setting keys of every release that has used this data dir.
type knownSettingsRecord struct {
	formats.Mark
	// Settings maps the key of each setting to the last release that had it.
	Settings map[string]string `json:"settings"`
	// EmbeddedModules lists the program's modules if the node is embedded in an application.
	EmbeddedModules []string `json:"embedded_modules,omitempty"`
}

const (
	// KnownSettingsFile is the file in a node's folder that lists the setting keys of the releases that have run there.
	KnownSettingsFile   = "settings.json"
	knownSettingsFormat = 1
)

// RecordKnownSettings stores the keys of this release's settings in the node's folder. After a rollback, an earlier release uses them
// to distinguish a newer setting from a typo. Keys that other releases have recorded are kept, and the file remains when the node
// stops.
func RecordKnownSettings(dir *datadir.NodeDir, dataDir string, settingKeys []string, p program.Program) error {
	n := knownSettingsRecord{Mark: formats.Mark{Format: knownSettingsFormat, Release: p.Version}, Settings: readLaterReleaseSettings(dataDir, settingKeys)}
	for _, name := range settingKeys {
		n.Settings[name] = p.Version
	}
	if p.ExplainFlags != nil {
		n.EmbeddedModules = p.ModuleNames()
	}
	raw, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return dir.WriteFile(KnownSettingsFile, raw)
}

// NodeHasStartedBefore reports whether a node has started in this folder before. It checks for the file that RecordKnownSettings writes
// during a start.
func NodeHasStartedBefore(dir *datadir.NodeDir) bool {
	_, err := os.Stat(filepath.Join(dir.Path, KnownSettingsFile))
	return err == nil
}

// readLaterReleaseSettings returns the setting keys that other releases have recorded in dataDir, and that this release does not have. The
// argument knownKeys lists this release's keys. The result maps each key to its release. Unreadable files are skipped, so their settings
// are later rejected as unknown.
func readLaterReleaseSettings(dataDir string, knownKeys []string) map[string]string {
	later := map[string]string{}
	for _, n := range readKnownSettings(dataDir) {
		for name, release := range n.Settings {
			if _, has := slices.BinarySearch(knownKeys, name); !has {
				later[name] = release
			}
		}
	}
	return later
}

// readEmbeddedModules returns the sorted modules that embedded nodes have recorded in dataDir, or nil.
func readEmbeddedModules(dataDir string) (names []string) {
	for _, n := range readKnownSettings(dataDir) {
		names = append(names, n.EmbeddedModules...)
	}
	return slices.Compact(slices.Sorted(slices.Values(names)))
}

func readKnownSettings(dataDir string) (records []knownSettingsRecord) {
	paths, _ := filepath.Glob(filepath.Join(dataDir, admin.NodesDir, "*", KnownSettingsFile)) // Glob fails only for a bad pattern
	for _, path := range paths {
		var n knownSettingsRecord
		if raw, err := os.ReadFile(path); err == nil && formats.Decode(path, raw, knownSettingsFormat, &n) == nil {
			records = append(records, n)
		}
	}
	return records
}
