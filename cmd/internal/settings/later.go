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

// settingsNote is what a node's folder says of the settings that releases know which have run there.
type settingsNote struct {
	formats.Mark
	// Settings holds for each the last release that knew it.
	Settings map[string]string `json:"settings"`
}

const (
	// SettingsFile lies in the node's folder.
	SettingsFile   = "settings.json"
	settingsFormat = 1
)

// NoteSettings writes down what this release knows, for those before it, beside what later ones did. It stays when the node stops.
func NoteSettings(f *datadir.NodeDir, dataDir string, known []string, release string) error {
	n := settingsNote{Mark: formats.Mark{Format: settingsFormat, Release: release}, Settings: laterSettings(dataDir, known)}
	for _, name := range known {
		n.Settings[name] = release
	}
	raw, err := json.Marshal(n)
	if err != nil {
		return err
	}
	return f.Write(SettingsFile, raw)
}

// Noted reports whether a node has started in a folder before, and has come as far as NoteSettings.
func Noted(f *datadir.NodeDir) bool {
	_, err := os.Stat(filepath.Join(f.Path, SettingsFile))
	return err == nil
}

// laterSettings returns settings that releases knew which ran in a data dir, and that this one does not, with the release. A note
// that cannot be read says nothing: the settings are refused then, as any unknown ones.
func laterSettings(dataDir string, known []string) map[string]string {
	later := map[string]string{}
	notes, _ := filepath.Glob(filepath.Join(dataDir, admin.NodesDir, "*", SettingsFile)) // it fails only for a bad pattern
	for _, path := range notes {
		raw, err := os.ReadFile(path)
		var n settingsNote
		if err != nil || formats.Decode(path, raw, settingsFormat, &n) != nil {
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
