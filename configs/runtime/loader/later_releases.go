package loader

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// Known returns the sorted keys of all settings that this release has, including parent keys such as http. The caller can store them
// on disk. After a rollback, an earlier release can then tell newer settings from typos; see Sources.Later.
//
// In a key, [] stands for any list index or user-chosen name: gateway.routes[].name, outlets[].topics. A secret's _FILE variable is
// listed as a key too, such as database_file.
func (l *Loaded) Known() []string {
	known := map[string]bool{}
	add := func(key string) { known[l.schema.keyWithPlaceholders(key)] = true }
	l.schema.forEachKey(add)
	for _, n := range l.schema.namedSections {
		n.sample.forEachKey(add)
	}
	return slices.Sorted(maps.Keys(known))
}

// forEachKey calls add with every valid key: those of settings, of their parents such as http, and of the settings in list items.
func (s *schema) forEachKey(add func(key string)) {
	for group := range s.children {
		if group != "" {
			add(group)
		}
	}
	for key, field := range s.byKey {
		add(key)
		if field.fileEnv != "" {
			add(key + "_file")
		}
		if !isStructSlice(field.value.Type()) {
			continue
		}
		item := emptySchema()
		if err := item.addStruct(key+"[]", reflect.New(field.value.Type().Elem()).Elem()); err == nil { // newSchema has checked the item type
			item.forEachKey(add)
		}
	}
}

// listIndexPattern matches the index of a list item in a key.
var listIndexPattern = regexp.MustCompile(`\[\d+\]`)

// keyWithPlaceholders replaces each list index and user-chosen name in a key with []. For example, outlets.shop.topics becomes
// outlets[].topics.
func (s *schema) keyWithPlaceholders(key string) string {
	if n := s.namedSectionForKey(key); n != nil && n.key != key {
		_, below, _ := strings.Cut(key[len(n.key)+1:], ".")
		key = strings.TrimSuffix(n.key+"[]."+below, ".")
	}
	return listIndexPattern.ReplaceAllString(key, "[]")
}

// expandKeyPlaceholders replaces the [] in a key with each name that the user has configured. For example, outlets[].topics becomes
// outlets.shop.topics and outlets.bank.topics. A key outside a [Named] section is returned unchanged.
func (s *schema) expandKeyPlaceholders(key string) []string {
	section, below, ok := strings.Cut(key, "[].")
	n := s.namedSectionForKey(section)
	if !ok || n == nil {
		return []string{key}
	}
	var keys []string
	for _, g := range n.groups {
		keys = append(keys, joinKey(g.key, below))
	}
	return keys
}

// skipIfFromLaterRelease reports whether key is a setting that only a newer release has, as happens after a rollback. If so, it adds a
// warning that the setting is ignored.
func (ld *loader) skipIfFromLaterRelease(key string, from Origin) bool {
	release, later := ld.sources.Later[ld.schema.keyWithPlaceholders(key)]
	if later {
		ld.skippedKeys = append(ld.skippedKeys, key)
		ld.warnings = append(ld.warnings, key+" ("+from.String()+") is a setting of release "+release+
			", which ran on this data before; this release does not have the setting and ignores it")
	}
	return later
}

// laterReleaseEnvNames returns the environment variables of settings that only newer releases have. The map gives the setting's key
// for each variable.
func (ld *loader) laterReleaseEnvNames() map[string]string {
	out := map[string]string{}
	for general := range ld.sources.Later {
		for _, key := range ld.schema.expandKeyPlaceholders(general) {
			if ld.schema.byKey[key] == nil && !isInListItem(key) {
				out[VariableOf(key)] = key
			}
		}
	}
	return out
}
