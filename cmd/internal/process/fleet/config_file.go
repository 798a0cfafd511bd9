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
	"holon/configs"
)

// ignoredKeyPrefix begins a top-level key that a node does not read.
const ignoredKeyPrefix = "x-left-out-"

// harmlessKeys are the top-level keys of the node's own settings that a file may give. All others are left out, also those that are added later.
var harmlessKeys = []string{"strict", "ca_file", "guarded_modules", "delivery", "log"}

// readConfigFile takes a configuration file, and renames the top-level keys that could reach outside, unless they are used. Renaming keeps the file's
// anchors, its line numbers and the spelling of its values.
func (s *Settings) readConfigFile(p program.Program, path string, usedKeys []string) error {
	original, err := settings.LoadFrom(p, configs.Sources{File: path, Flags: map[string]string{"data.dir": os.DevNull}})
	if configErr, ok := errors.AsType[*configs.Error](err); original == nil || ok && configErr.Key == "" {
		return err // an error in a setting is for later: it may be left out
	}
	var unwantedKeys []string
	for _, e := range original.Entries() {
		key, _, _ := strings.Cut(e.Key, ".")
		if (e.Flag != "" || !p.HasModule(key)) && !slices.Contains(harmlessKeys, key) && !slices.Contains(usedKeys, key) {
			unwantedKeys = append(unwantedKeys, key)
		}
	}
	raw, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	s.configYAML, s.OmittedKeys = renameTopLevelKeys(strings.ReplaceAll(strings.TrimPrefix(string(raw), "\uFEFF"), "\r\n", "\n"), unwantedKeys)
	copied, err := s.load(p, path)
	if copied == nil {
		return err
	}
	for _, e := range copied.Entries() {
		if key, _, _ := strings.Cut(e.Key, "."); slices.Contains(unwantedKeys, key) && copied.Origin(e.Key).Layer == configs.FromFile {
			return &exit.Error{Code: exit.Config, Text: path + ": cannot hide the setting " + key + " from the nodes", Next: "save the file as UTF-8, or remove " + key + " from a copy of the file"}
		}
	}
	return nil
}

// renameTopLevelKeys returns a YAML text with ignored before some of its top-level keys, and the keys that it found.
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
		for _, pair := range slices.Backward(mapping.Values) { // so that columns stay valid where keys share a line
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
