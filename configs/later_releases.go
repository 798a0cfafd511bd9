package configs

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// Known returns the names of all settings and groups that this release has, sorted. Those of a list's items are called
// gateway.routes[].name, those of a [Named] section outlets[].topics, and the variable for the file of a secret counts as a setting: database_file.
func (l *Loaded) Known() []string {
	known := map[string]bool{}
	add := func(key string) { known[l.schema.genericKey(key)] = true }
	l.schema.forEachKey(add)
	for _, n := range l.schema.namedSections {
		n.sample.forEachKey(add)
	}
	return slices.Sorted(maps.Keys(known))
}

func (s *schema) forEachKey(add func(key string)) {
	for group := range s.children {
		if group != "" {
			add(group)
		}
	}
	for key, l := range s.byKey {
		add(key)
		if l.fileEnv != "" {
			add(key + "_file")
		}
		if !isGroupList(l.value.Type()) {
			continue
		}
		item := emptySchema()
		if err := item.addStruct(key+"[]", reflect.New(l.value.Type().Elem()).Elem()); err == nil { // newSchema has walked one
			item.forEachKey(add)
		}
	}
}

// A file or a variable may have settings of a later release, when a node goes back to the one before. A mistyped name must not pass
// for one, so the caller says which there are: what a release knows it notes where the next one finds it.

// listIndexPattern is the place in a list of a group's name: all items have the same settings.
var listIndexPattern = regexp.MustCompile(`\[\d+\]`)

// genericKey returns a key as Known has it: without the index of an item, and without the name that the user gave a group.
func (s *schema) genericKey(key string) string {
	if n := s.namedSectionForKey(key); n != nil && n.key != key {
		_, below, _ := strings.Cut(key[len(n.key)+1:], ".")
		key = strings.TrimSuffix(n.key+"[]."+below, ".")
	}
	return listIndexPattern.ReplaceAllString(key, "[]")
}

// expandGenericKey is the reverse of general for a key of a named section: it returns the key for each group. It leaves other keys as they are.
func (s *schema) expandGenericKey(general string) []string {
	section, below, ok := strings.Cut(general, "[].")
	n := s.namedSectionForKey(section)
	if !ok || n == nil {
		return []string{general}
	}
	var keys []string
	for _, g := range n.groups {
		keys = append(keys, joinKey(g.key, below))
	}
	return keys
}

// skipIfFromLaterRelease reports whether a name is a setting of a later release, and warns that it has no effect.
func (ld *loader) skipIfFromLaterRelease(key string, from Origin) bool {
	release, later := ld.sources.Later[ld.schema.genericKey(key)]
	if later {
		ld.skippedKeys = append(ld.skippedKeys, key)
		ld.warnings = append(ld.warnings, key+" ("+from.String()+") is a setting of release "+release+
			", which ran on this data before; this release does not have the setting and ignores it")
	}
	return later
}

// laterReleaseVariables are the variables of settings that only later releases have, with the names of those.
func (ld *loader) laterReleaseVariables() map[string]string {
	out := map[string]string{}
	for general := range ld.sources.Later {
		for _, key := range ld.schema.expandGenericKey(general) {
			if ld.schema.byKey[key] == nil && !isInListItem(key) {
				out[envName(key)] = key
			}
		}
	}
	return out
}
