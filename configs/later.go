package configs

import (
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"
)

// A file or a variable may have settings of a later release, when a node goes back to the one before. A mistyped name must not pass
// for one, so the caller says which there are: what a release knows it notes where the next one finds it.

// index is the place in a list of a group's name: all items have the same settings.
var index = regexp.MustCompile(`\[\d+\]`)

// general returns a key as Known has it: without the index of an item, and without the name that the user gave a group.
func (st *settings) general(key string) string {
	if n := st.namedOf(key); n != nil && n.key != key {
		_, below, _ := strings.Cut(key[len(n.key)+1:], ".")
		key = strings.TrimSuffix(n.key+"[]."+below, ".")
	}
	return index.ReplaceAllString(key, "[]")
}

// Known returns the names of all settings and groups that this release has, sorted. Those of a list's items are called
// gateway.routes[].name, those of a [Named] section outlets[].topics, and the variable for the file of a secret counts as a setting: database_file.
func (l *Loaded) Known() []string {
	known := map[string]bool{}
	note := func(key string) { known[l.settings.general(key)] = true }
	l.settings.name(note)
	for _, n := range l.settings.named {
		n.sample.name(note)
	}
	return slices.Sorted(maps.Keys(known))
}

func (st *settings) name(note func(key string)) {
	for group := range st.names {
		if group != "" {
			note(group)
		}
	}
	for key, l := range st.byKey {
		note(key)
		if l.fileEnv != "" {
			note(key + "_file")
		}
		if !isGroups(l.value.Type()) {
			continue
		}
		item := noSettings()
		if err := item.walk(key+"[]", reflect.New(l.value.Type().Elem()).Elem()); err == nil { // newSettings has walked one
			item.name(note)
		}
	}
}

// passOver reports whether a name is a setting of a later release, and warns that it has no effect.
func (st *settings) passOver(key string, from Origin) bool {
	release, later := st.later[st.general(key)]
	if later {
		st.passed = append(st.passed, key)
		st.warnings = append(st.warnings, key+" ("+from.String()+") is a setting of release "+release+
			", which ran on this data before; this release does not know it and goes on without")
	}
	return later
}

// laterVariables are the variables of settings that only later releases have, with the names of those.
func (st *settings) laterVariables() map[string]string {
	out := map[string]string{}
	for general := range st.later {
		for _, key := range st.particular(general) {
			if st.byKey[key] == nil && !inItem(key) {
				out[envName(key)] = key
			}
		}
	}
	return out
}

// particular is the reverse of general for a key of a named section: it returns the key for each group. It leaves other keys as they are.
func (st *settings) particular(general string) []string {
	section, below, ok := strings.Cut(general, "[].")
	n := st.namedOf(section)
	if !ok || n == nil {
		return []string{general}
	}
	var keys []string
	for _, g := range n.groups {
		keys = append(keys, join(g.key, below))
	}
	return keys
}
