package configs

import (
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strings"

	"holon/transport/contract"
)

// Section is the settings of one module.
type Section struct {
	// Key is the name of the section in the file: the module's name.
	Key string
	// Into points to a struct that holds the defaults; Load overwrites what the user set. If it has a method
	// Validate() error, Load calls that with everything set. See Invalid. It may also be a *[Named].
	Into any
}

// settings is every setting there is, found once by walking the structs. All layers, the listing and the reference go
// by it, so a setting cannot exist for one of them and not for another. It is also why no library reads the
// environment: that would be a second walk with names, types and messages of its own.
type settings struct {
	leaves []*leaf
	byKey  map[string]*leaf
	names  map[string][]string // the sorted names directly below a group, "" being the top
	lines  map[string]Origin   // where the file opens a group
	like   map[string]string   // what other programs call a setting, and its name here
	// secrets are the names of secret settings without their groups, also those in items of lists that are not read yet.
	secrets []string
	// later are settings of later releases, passed the keys of those that the user has set, and warnings what was said of them.
	later    map[string]string
	passed   []string
	warnings []string
	absent   map[string]string // see Sources.Absent
	named    []*namedSection
	leftOut  string // a group of Config that gives way to a section of its name
}

func noSettings() *settings {
	return &settings{byKey: map[string]*leaf{}, names: map[string][]string{}, lines: map[string]Origin{}}
}

// newSettings walks the core and the sections. Its errors are mistakes of a programmer, not of a user.
func newSettings(core *Config, sections []Section) (*settings, error) {
	st := noSettings()
	if slices.ContainsFunc(sections, func(s Section) bool { return s.Key == backupKey }) {
		st.leftOut = backupKey
	}
	if err := st.walk("", reflect.ValueOf(core).Elem()); err != nil {
		return nil, err
	}
	for _, l := range st.leaves {
		if !isGroups(l.value.Type()) {
			l.flag = flagName(l.key)
		}
	}
	for _, s := range sections {
		switch {
		case slices.Contains(st.names[""], s.Key):
			return nil, fmt.Errorf("configs: section %q: the name is taken", s.Key)
		case !contract.IsModuleName(s.Key) && !validName.MatchString(s.Key):
			return nil, fmt.Errorf("configs: section %q: a name is lower-case letters, digits, dashes and underscores", s.Key)
		}
		st.names[""] = append(st.names[""], s.Key)
		if err := st.addSection(s); err != nil {
			return nil, err
		}
	}
	for _, names := range st.names {
		slices.Sort(names)
	}
	st.nameFiles()
	return st, st.checkNames()
}

func (st *settings) addSection(s Section) error {
	named, ok := s.Into.(*Named)
	if !ok {
		return st.walkInto(s.Key, s.Into)
	}
	n, err := newNamedSection(s.Key, named)
	if err != nil {
		return err
	}
	st.names[s.Key], st.named = nil, append(st.named, n)
	return nil
}

// namedOf returns the named section that has the key or is called so, or nil.
func (st *settings) namedOf(key string) *namedSection {
	section, _, _ := strings.Cut(key, ".")
	for _, n := range st.named {
		if n.key == section {
			return n
		}
	}
	return nil
}

func (st *settings) walkInto(group string, into any) error {
	v := reflect.ValueOf(into)
	if v.Kind() != reflect.Pointer || v.IsNil() || v.Elem().Kind() != reflect.Struct {
		return fmt.Errorf("configs: section %q: Into is %T, want a pointer to a struct", group, into)
	}
	return st.walk(group, v.Elem())
}

var validName = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

func (st *settings) walk(group string, v reflect.Value) error {
	st.names[group] = nil // a group without fields exists too
	for i := range v.NumField() {
		field := v.Type().Field(i)
		if !field.IsExported() {
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		key := join(group, name)
		switch {
		case name == "-", st.leftOut != "" && key == st.leftOut:
			continue
		case !validName.MatchString(name):
			return fmt.Errorf("configs: %s: field %s: the yaml tag must be lower-case letters, digits and underscores",
				group, field.Name)
		case slices.Contains(st.names[group], name):
			return fmt.Errorf("configs: %s: two fields have this name", key)
		}
		st.names[group] = append(st.names[group], name)
		st.alike(group, name, field.Tag.Get("like"))
		switch {
		case readable(field.Type), isGroups(field.Type):
			if field.Tag.Get("help") == "" {
				return fmt.Errorf("configs: %s: the field has no help tag", key)
			}
			secret := field.Tag.Get("secret")
			st.add(&leaf{
				key: key, short: field.Tag.Get("short"), help: field.Tag.Get("help"),
				secret: secret == "true" || secret == "optional", optional: secret == "optional", value: v.Field(i),
			})
			if isGroups(field.Type) && !inItem(group) {
				if err := st.tryItem(key, field.Type); err != nil {
					return err
				}
			}
		case field.Type.Kind() == reflect.Struct:
			if err := st.walk(key, v.Field(i)); err != nil {
				return err
			}
		default:
			return fmt.Errorf("configs: %s: a setting cannot be a %s", key, field.Type)
		}
	}
	return nil
}

// alike notes the words, between commas, that people try for a setting because other programs have them.
func (st *settings) alike(group, name, words string) {
	if words == "" {
		return
	}
	if st.like == nil {
		st.like = make(map[string]string)
	}
	for word := range strings.SplitSeq(words, ",") {
		st.like[join(group, word)] = name
	}
}

// tryItem finds out at once whether a list's items can be settings.
func (st *settings) tryItem(key string, list reflect.Type) error {
	trial := noSettings()
	err := trial.walk(key, itemOf(list))
	st.secrets = append(st.secrets, trial.secrets...)
	return err
}

func (st *settings) add(l *leaf) {
	if !inItem(l.key) && !isGroups(l.value.Type()) { // a variable cannot give a list of groups
		l.env = envName(l.key)
	}
	if name := lastName(l.key); l.secret && st.namedOf(l.key) == nil && !slices.Contains(st.secrets, name) {
		st.secrets = append(st.secrets, name)
	}
	st.leaves = append(st.leaves, l)
	st.byKey[l.key] = l
}

// checkNames refuses two settings that one variable would set, such as a.b_c and a_b.c.
func (st *settings) checkNames() error {
	owner := map[string]string{configEnv: "--config"}
	for _, key := range slices.Sorted(maps.Keys(st.byKey)) {
		env := st.byKey[key].env
		if env == "" {
			continue
		}
		if other, taken := owner[env]; taken {
			return fmt.Errorf("configs: %s and %s would both be %s: rename one of them", other, key, env)
		}
		owner[env] = key
	}
	return nil
}

func (st *settings) isGroup(key string) bool { _, ok := st.names[key]; return ok }

// isSecret tells whether a name in a file is that of a secret, or likely a mistyped one. The secrets of named sections do not count in
// other sections: a webhook's url is a secret, and a route's is not.
func (st *settings) isSecret(name, section string) bool {
	secrets := slices.Clone(st.secrets)
	if section == "" || st.namedOf(section) != nil {
		for _, n := range st.named {
			secrets = append(secrets, n.sample.secrets...)
		}
	}
	return Nearest(lastName(name), secrets) != ""
}

// lastName is a key without its groups.
func lastName(key string) string { return key[strings.LastIndexByte(key, '.')+1:] }

func join(group, name string) string {
	if group == "" {
		return name
	}
	return group + "." + name
}
