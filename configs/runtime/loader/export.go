package loader

import (
	"slices"
	"strconv"
	"strings"

	"github.com/goccy/go-yaml/ast"

	"holon/configs"
)

// fileExporter formats the nodes of a valid configuration file as YAML in flow style. Each value keeps the text that the
// user wrote, because a setting's own type may format it with a loss.
type fileExporter struct {
	schema      *schema
	omittedKeys []string
}

// format returns the value of the setting or group with the given key.
func (x fileExporter) format(key string, node ast.Node) string {
	if x.schema.isGroup(key) {
		return x.formatGroup(key, node)
	}
	list, isList := node.(*ast.SequenceNode)
	if !isList {
		text, _, _ := listItemText(node) // decodeFile has accepted the value
		return strconv.Quote(text)
	}
	var items []string
	for i, item := range list.Values {
		items = append(items, x.format(configs.Item(key, i), item))
	}
	return "[" + strings.Join(items, ", ") + "]"
}

// formatGroup leaves out keys that are no settings, because an anchor below them may hold a secret.
func (x fileExporter) formatGroup(group string, node ast.Node) string {
	var pairs []string
	if mapping, ok := node.(ast.MapNode); ok {
		for it := mapping.MapRange(); it.Next(); {
			name := it.Key().GetToken().Value
			if key := joinKey(group, name); (x.schema.byKey[key] != nil || x.schema.isGroup(key)) && !slices.Contains(x.omittedKeys, key) {
				pairs = append(pairs, "\n"+strconv.Quote(name)+": "+x.format(key, it.Value()))
			}
		}
	}
	return "{" + strings.ReplaceAll(strings.Join(pairs, ","), "\n", "\n  ") + "}"
}
