package configs

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"regexp"
	"slices"
	"strconv"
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

// schema is every setting there is, found once by walking the structs. All layers, the listing and the reference go
// by it, so a setting cannot exist for one of them and not for another. It is also why no library reads the
// environment: that would be a second walk with names, types and messages of its own.
type schema struct {
	settings     []*setting
	byKey        map[string]*setting
	children     map[string][]string // the sorted names directly below a group, "" being the top
	groupOrigins map[string]Origin   // where the file opens a group
	foreignNames map[string]string   // what other programs call a setting, and its name here
	// secretNames are the names of secret settings without their groups, also those in items of lists that are not read yet.
	secretNames   []string
	namedSections []*namedSection
	replacedGroup string // a group of Config that gives way to a section of its name
}

func emptySchema() *schema {
	return &schema{byKey: map[string]*setting{}, children: map[string][]string{}, groupOrigins: map[string]Origin{}, foreignNames: map[string]string{}}
}

// backupKey is a name that a module may have too. Its section then replaces the group, and the program has no continuous backup.
const backupKey = "backup"

// newSchema walks the core and the sections. Its errors are mistakes of a programmer, not of a user.
func newSchema(core *Config, sections []Section) (*schema, error) {
	sch := emptySchema()
	if slices.ContainsFunc(sections, func(section Section) bool { return section.Key == backupKey }) {
		sch.replacedGroup = backupKey
	}
	if err := sch.addStruct("", reflect.ValueOf(core).Elem()); err != nil {
		return nil, err
	}
	for _, l := range sch.settings {
		if !isGroupList(l.value.Type()) {
			l.flag = flagName(l.key)
		}
	}
	for _, section := range sections {
		switch {
		case slices.Contains(sch.children[""], section.Key):
			return nil, fmt.Errorf("configs: section %q: the name is taken", section.Key)
		case !contract.IsModuleName(section.Key) && !settingNamePattern.MatchString(section.Key):
			return nil, fmt.Errorf("configs: section %q: a name is lower-case letters, digits, dashes and underscores", section.Key)
		}
		sch.children[""] = append(sch.children[""], section.Key)
		if err := sch.addSection(section); err != nil {
			return nil, err
		}
	}
	for _, names := range sch.children {
		slices.Sort(names)
	}
	sch.assignFileVariables()
	return sch, sch.checkVariableClashes()
}

func (s *schema) addSection(section Section) error {
	named, ok := section.Into.(*Named)
	if !ok {
		return s.addStructPointer(section.Key, section.Into)
	}
	n, err := newNamedSection(section.Key, named)
	if err != nil {
		return err
	}
	s.children[section.Key], s.namedSections = nil, append(s.namedSections, n)
	return nil
}

func (s *schema) addStructPointer(group string, into any) error {
	v := reflect.ValueOf(into)
	if v.Kind() != reflect.Pointer || v.IsNil() || v.Elem().Kind() != reflect.Struct {
		return fmt.Errorf("configs: section %q: Into is %T, want a pointer to a struct", group, into)
	}
	return s.addStruct(group, v.Elem())
}

var settingNamePattern = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

func (s *schema) addStruct(group string, v reflect.Value) error {
	s.children[group] = nil // a group without fields exists too
	for i := range v.NumField() {
		field := v.Type().Field(i)
		if !field.IsExported() {
			continue
		}
		name, _, _ := strings.Cut(field.Tag.Get("yaml"), ",")
		key := joinKey(group, name)
		switch {
		case name == "-", s.replacedGroup != "" && key == s.replacedGroup:
			continue
		case !settingNamePattern.MatchString(name):
			return fmt.Errorf("configs: %s: field %s: the yaml tag must be lower-case letters, digits and underscores",
				group, field.Name)
		case slices.Contains(s.children[group], name):
			return fmt.Errorf("configs: %s: two fields have this name", key)
		}
		s.children[group] = append(s.children[group], name)
		for foreign := range strings.FieldsSeq(strings.ReplaceAll(field.Tag.Get("like"), ",", " ")) {
			s.foreignNames[joinKey(group, foreign)] = name
		}
		switch {
		case isSupportedType(field.Type), isGroupList(field.Type):
			if field.Tag.Get("help") == "" {
				return fmt.Errorf("configs: %s: the field has no help tag", key)
			}
			secret := field.Tag.Get("secret")
			s.addSetting(&setting{
				key: key, shortFlag: field.Tag.Get("short"), help: field.Tag.Get("help"),
				secret: secret == "true" || secret == "optional", optional: secret == "optional", value: v.Field(i),
			})
			if isGroupList(field.Type) && !isInListItem(group) {
				if err := s.checkItemType(key, field.Type); err != nil {
					return err
				}
			}
		case field.Type.Kind() == reflect.Struct:
			if err := s.addStruct(key, v.Field(i)); err != nil {
				return err
			}
		default:
			return fmt.Errorf("configs: %s: a setting cannot be a %s", key, field.Type)
		}
	}
	return nil
}

// checkItemType finds out at once whether a list's items can be settings.
func (s *schema) checkItemType(key string, list reflect.Type) error {
	trial := emptySchema()
	err := trial.addStruct(key, newListItem(list))
	s.secretNames = append(s.secretNames, trial.secretNames...)
	return err
}

func (s *schema) addSetting(l *setting) {
	if !isInListItem(l.key) && !isGroupList(l.value.Type()) { // a variable cannot give a list of groups
		l.env = envName(l.key)
	}
	if name := lastName(l.key); l.secret && s.namedSectionForKey(l.key) == nil && !slices.Contains(s.secretNames, name) {
		s.secretNames = append(s.secretNames, name)
	}
	s.settings = append(s.settings, l)
	s.byKey[l.key] = l
}

// assignFileVariables gives each secret the variable for its file, unless that is the variable of another setting.
func (s *schema) assignFileVariables() {
	taken := map[string]bool{}
	for _, l := range s.settings {
		taken[l.env] = true
	}
	for _, l := range s.settings {
		if l.secret && l.env != "" && !taken[l.env+fileSuffix] {
			l.fileEnv = l.env + fileSuffix
		}
	}
}

// checkVariableClashes refuses two settings that one variable would set, such as a.b_c and a_b.c.
func (s *schema) checkVariableClashes() error {
	owner := map[string]string{configVariable: "--config"}
	for _, key := range slices.Sorted(maps.Keys(s.byKey)) {
		env := s.byKey[key].env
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

func (s *schema) isGroup(key string) bool { _, ok := s.children[key]; return ok }

// namedSectionForKey returns the named section that has the key or is called so, or nil.
func (s *schema) namedSectionForKey(key string) *namedSection {
	section, _, _ := strings.Cut(key, ".")
	for _, n := range s.namedSections {
		if n.key == section {
			return n
		}
	}
	return nil
}

func (s *schema) namedSectionForVariable(variable string) *namedSection {
	for _, n := range s.namedSections {
		if _, ok := n.groupNameInVariable(variable); ok {
			return n
		}
	}
	return nil
}

// isSecret tells whether a name in a file is that of a secret, or likely a mistyped one. The secrets of named sections do not count in
// other sections: a webhook's url is a secret, and a route's is not.
func (s *schema) isSecret(name, section string) bool {
	secrets := slices.Clone(s.secretNames)
	if section == "" || s.namedSectionForKey(section) != nil {
		for _, n := range s.namedSections {
			secrets = append(secrets, n.sample.secretNames...)
		}
	}
	return Nearest(lastName(name), secrets) != ""
}

// originOf returns where a setting, a group or an item of a list was given. What is missing in a group that the user made, is missing there.
func (s *schema) originOf(key string) Origin {
	from := s.groupOrigins[key]
	if l := s.byKey[key]; l != nil {
		from = l.origin
	}
	end := strings.LastIndexAny(key, ".[")
	if from.Layer != FromDefault || end < 0 || !isInListItem(key) && s.namedSectionForKey(key) == nil {
		return from
	}
	if l := s.byKey[key[:end]]; l != nil && l.isList() {
		if item, err := strconv.Atoi(strings.Trim(key[end:], "[]")); err == nil && item >= 0 && l.origin.Layer != FromDefault {
			return l.itemOrigin(item)
		}
	}
	return s.originOf(key[:end])
}

// keepGroupIfSet reports whether the file has the group, or a variable has given one of its settings a value. Otherwise it removes the group's
// settings. An empty variable is not enough, as templates set those.
func (s *schema) keepGroupIfSet(group string) bool {
	inside := func(l *setting) bool { return strings.HasPrefix(l.key, group+".") }
	for _, l := range s.settings {
		if inside(l) && l.origin.Layer == FromEnv && !l.isEmpty() {
			s.groupOrigins[group] = cmp.Or(s.groupOrigins[group], l.origin)
		}
	}
	if _, given := s.groupOrigins[group]; given {
		return true
	}
	s.settings = slices.DeleteFunc(s.settings, inside)
	maps.DeleteFunc(s.byKey, func(_ string, l *setting) bool { return inside(l) })
	return false
}

var (
	// pathSettingPattern matches the names of settings that have the path of a file or a folder.
	pathSettingPattern = regexp.MustCompile(`(^|_)(dir|file|bundle)$`)
	// shellPathPattern matches a path that a shell would have expanded.
	shellPathPattern = regexp.MustCompile(`^~|\$[{(A-Za-z_]`)
)

const noExpansionHint = "~ and variables are not expanded, so write the full path"

// unexpandedPathWarnings warns of paths such as ~/data and ${DATA}/holon. They name folders that are called ~ and ${DATA}.
func (s *schema) unexpandedPathWarnings() (warnings []string) {
	for _, l := range s.settings {
		if l.origin.Layer == FromDefault || l.secret || l.value.Kind() != reflect.String {
			continue
		}
		if path := l.value.String(); pathSettingPattern.MatchString(lastName(l.key)) && shellPathPattern.MatchString(path) {
			warnings = append(warnings, l.key+" ("+l.origin.String()+") is "+quote(path)+", which is used as it is written: "+noExpansionHint)
		}
	}
	return warnings
}

// setting is one setting: its names, its place in the caller's struct, and where its value came from.
type setting struct {
	key string // http.addr
	env string // HOLON_HTTP_ADDR
	// fileEnv is HOLON_DATABASE_FILE; only secrets have one.
	fileEnv          string
	flag             string // http-addr; empty for the settings of a section
	shortFlag        string // the one-letter flag, usually empty
	help             string
	secret, optional bool
	value            reflect.Value
	origin           Origin
	itemOrigins      []Origin // of a list that a file gives item by item
}

// setFromText sets the leaf from text. A text that does not fit leaves the value as it is and comes back as an error.
func (s *setting) setFromText(text string, from Origin) *Error {
	if err := parseInto(s.value, text); err != nil {
		return s.parseError(text, err, from)
	}
	s.origin, s.itemOrigins = from, nil
	return nil
}

// parseError says that text does not fit the leaf, without repeating a secret.
func (s *setting) parseError(text string, err error, from Origin) *Error {
	e := &Error{Origin: from, Key: s.key}
	switch want, hasFormat := errors.AsType[expectedFormatError](err); {
	case hasFormat && s.secret:
		e.Message = s.key + " must be " + string(want)
	case hasFormat:
		e.Message = s.key + " must be " + string(want) + ", not " + quote(text)
	case s.secret: // the type's own words may repeat what it was given
		e.Message = s.key + " cannot be read"
	default:
		e.Message = s.key + " cannot be read: " + firstLine(err.Error())
	}
	return e
}

func (s *setting) isList() bool { return isStringList(s.value.Type()) }

func (s *setting) isEmpty() bool {
	return (s.isList() || s.value.Kind() == reflect.String) && s.value.Len() == 0
}

// itemOrigin is where the given item of a list was set.
func (s *setting) itemOrigin(item int) Origin {
	if item < len(s.itemOrigins) {
		return s.itemOrigins[item]
	}
	return s.origin
}

// envPrefix begins the name of every variable that is a setting.
const envPrefix = "HOLON_"

func envName(key string) string {
	return envPrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key))
}

func flagName(key string) string { return strings.NewReplacer(".", "-", "_", "-").Replace(key) }

// lastName is a key without its groups.
func lastName(key string) string { return key[strings.LastIndexByte(key, '.')+1:] }

func joinKey(group, name string) string {
	if group == "" {
		return name
	}
	return group + "." + name
}

// isInListItem tells whether the setting is one of a list's.
func isInListItem(key string) bool { return strings.ContainsRune(key, '[') }
