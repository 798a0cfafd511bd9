package ondemand

import (
	"os"
	"slices"
	"strings"

	"holon/cmd/internal/backup/continuous/archive"
	"holon/modules/storage"
)

// continuousRestore returns the command that restores these modules from their continuous backup, "" if the data dir knows none that
// has them all.
func continuousRestore(dataDir string, modules []string) string {
	var from string
	for _, module := range modules {
		at := continuousAddress(dataDir, module)
		if at == "" || from != "" && at != from {
			return ""
		}
		from = at
	}
	if from == "" {
		return ""
	}
	files, _ := os.ReadDir(dataDir) // the notes were just read there
	for _, f := range files {
		other, isNote := strings.CutSuffix(f.Name(), ".backup")
		if isNote && storage.IsModule(other) && !slices.Contains(modules, other) && continuousAddress(dataDir, other) == from {
			return RestoreCommand(from, dataDir, modules)
		}
	}
	return RestoreCommand(from, dataDir, nil)
}

// continuousAddress returns ADDRESS/NODE of a module's continuous backup, "" for none.
func continuousAddress(dataDir, module string) string {
	note, err := archive.ReadNote(dataDir, module)
	if err != nil || note.To == "" || note.Generation == "" {
		return ""
	}
	return strings.TrimSuffix(note.To, "/") + "/" + note.Generation.Node()
}
