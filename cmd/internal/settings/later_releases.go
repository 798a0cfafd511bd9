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

// knownSettingsRecord is what a node's folder says of the settings that releases know which have run there.
type knownSettingsRecord struct {
	formats.Mark
	// Settings holds for each the last release that knew it.
	Settings map[string]string `json:"settings"`
}

const (
	// KnownSettingsFile lies in the node's folder.
	KnownSettingsFile   = "settings.json"
	knownSettingsFormat = 1
)

// RecordKnownSettings writes down what this release knows, for those before it, beside what later ones did. It stays when the node stops.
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

// HasStartedBefore reports whether a node has started in a folder before, and has come as far as RecordKnownSettings.
func HasStartedBefore(f *datadir.NodeDir) bool {
	_, err := os.Stat(filepath.Join(f.Path, KnownSettingsFile))
	return err == nil
}

// laterReleaseSettings returns settings that releases knew which ran in a data dir, and that this one does not, with the release. A note
// that cannot be read says nothing: the settings are refused then, as any unknown ones.
func laterReleaseSettings(dataDir string, known []string) map[string]string {
	later := map[string]string{}
	paths, _ := filepath.Glob(filepath.Join(dataDir, admin.NodesDir, "*", KnownSettingsFile)) // it fails only for a bad pattern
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
