package fleet

import (
	"errors"
	"os"
	"slices"
	"strings"

	"github.com/goccy/go-yaml/ast"
	"github.com/goccy/go-yaml/parser"

	"holon/cmd/internal/program"
	"holon/cmd/internal/settings"
	"holon/cmd/internal/terminal/exit"
	"holon/configs/runtime/loader"
	"holon/transport/runtime/encoding/textfile"
)

// ignoredKeyPrefix hides a top-level key of the configuration file: a node ignores keys that begin with "x-".
const ignoredKeyPrefix = "x-left-out-"

// harmlessKeys are the node settings that a temporary cluster may take from the user's configuration file. They cannot reach an
// external system. This is an allowlist, so a setting that holon gains later is omitted by default.
var harmlessKeys = []string{"strict", "keep_requests", "ca_file", "guarded_modules", "delivery", "log"}

// readConfigFile copies the user's configuration file for the temporary cluster. It disables settings that could reach external
// systems, unless usedKeys lists them. It disables a key by renaming it, which preserves the file's YAML anchors, line numbers and
// spelling of values.
func (s *Settings) readConfigFile(p program.Program, path string, usedKeys []string) error {
	original, err := settings.LoadFrom(p, loader.Sources{File: path, Flags: map[string]string{"data.dir": os.DevNull}})
	if configErr, ok := errors.AsType[*loader.Error](err); original == nil || ok && configErr.Key == "" {
		return err // an error in a single setting is checked later, because that setting may be omitted
	}
	var unwantedKeys []string
	for _, e := range original.Entries() {
		key, _, _ := strings.Cut(e.Key, ".")
		if (e.Flag != "" || !p.HasModule(key)) && !slices.Contains(harmlessKeys, key) && !slices.Contains(usedKeys, key) {
			unwantedKeys = append(unwantedKeys, key)
		}
	}
	text, err := textfile.Read(path)
	if err != nil {
		return err
	}
	s.configYAML, s.OmittedKeys = renameTopLevelKeys(strings.ReplaceAll(string(text), "\r\n", "\n"), unwantedKeys)
	copied, err := s.loadForValidation(p, path)
	if copied == nil {
		return err
	}
	for _, e := range copied.Entries() {
		if key, _, _ := strings.Cut(e.Key, "."); slices.Contains(unwantedKeys, key) && copied.Origin(e.Key).Layer == loader.FromFile {
			return &exit.Error{Code: exit.Config, Text: path + ": cannot hide the setting " + key + " from the nodes", Next: "remove " + key + " from a copy of the file"}
		}
	}
	return nil
}

// renameTopLevelKeys disables the given top-level keys of a YAML text, by adding a prefix that nodes ignore. It also returns the keys
// that it found.
func renameTopLevelKeys(text string, keys []string) (renamed []byte, found []string) {
	file, err := parser.ParseBytes([]byte(text), 0, parser.AllowDuplicateMapKey())
	if err != nil {
		return []byte(text), nil
	}
	lines := strings.Split(text, "\n")
	for _, doc := range file.Docs {
		mapping, ok := doc.Body.(*ast.MappingNode)
		if !ok {
			continue
		}
		for _, pair := range slices.Backward(mapping.Values) { // backward, so that columns stay valid where keys share a line
			key := pair.Key.GetToken()
			if !slices.Contains(keys, key.Value) || key.Position.Line > len(lines) {
				continue
			}
			line := []rune(lines[key.Position.Line-1])
			at := min(key.Position.Column-1, len(line))
			lines[key.Position.Line-1] = string(line[:at]) + strings.Replace(string(line[at:]), key.Value, ignoredKeyPrefix+key.Value, 1)
			found = slices.Insert(found, 0, key.Value)
		}
	}
	return []byte(strings.Join(lines, "\n")), found
}
