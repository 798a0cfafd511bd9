package move

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/cmd/internal/admin"
)

// compareSettings returns warnings about what changes for a module because node to has other settings than the source.
func compareSettings(source, target admin.MoveOffer, to string) (warnings []string) {
	var keys []string
	targetKeys := slices.Collect(maps.Keys(target.Settings))
	for _, key := range differing(source.Settings, target.Settings) {
		section, rest, _ := strings.Cut(key, ".")
		name, _, _ := strings.Cut(rest, ".")
		effect := map[string]string{"outlets": "be sent to", "inlets": "be received from"}[section]
		if effect == "" || slices.ContainsFunc(targetKeys, func(k string) bool { return strings.HasPrefix(k, section+"."+name+".") }) {
			keys = append(keys, key)
			continue
		}
		lacks := fmt.Sprintf("Node %s has no %s %s. Nothing will %s it until you add it there.", to, strings.TrimSuffix(section, "s"), name, effect)
		warnings = slices.Compact(append(warnings, lacks))
	}
	for _, key := range differing(source.NodeSettings, target.NodeSettings) {
		isBackup := strings.HasPrefix(key, "backup.")
		switch {
		case source.NodeSettings == nil: // release 0.3 sends none
		case isBackup && (source.Engine != engineFile || source.NodeSettings["backup.to"] == ""):
		case !isBackup || target.NodeSettings["backup.to"] != "":
			keys = append(keys, key)
		case key == "backup.to":
			warnings = append(warnings, fmt.Sprintf("Node %s has no backup.to, so %s will have NO continuous backup. What node %s has saved of it "+
				"expires after backup.keep.", to, source.Module, source.From))
		}
	}
	if len(keys) > 0 {
		warnings = append(warnings, fmt.Sprintf("These settings differ, and those of node %s will count: %s.", to, strings.Join(keys, ", ")))
	}
	if source.BackedUp && source.Engine == engineFile && !target.BackedUp {
		warnings = append(warnings, fmt.Sprintf("holon backup of node %s will no longer include %s. Back up node %s too.", source.From, source.Module, to))
	}
	return warnings
}

// differing returns the keys that only one of two maps has, or both with different values.
func differing(a, b map[string]string) (keys []string) {
	for _, m := range []map[string]string{a, b} {
		for key := range m {
			if a[key] != b[key] {
				keys = append(keys, key)
			}
		}
	}
	slices.Sort(keys)
	return slices.Compact(keys)
}
