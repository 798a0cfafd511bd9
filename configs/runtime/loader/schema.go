package loader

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

	"holon/configs/runtime/settingtext"
	"holon/transport/runtime/formats"
)

// Section passes the settings of one module to [Load].
type Section struct {
	// Key is the section's top-level key in the file. It is the module's name.
	Key string
	// Into points to the module's settings struct, which holds the defaults. Load overwrites the fields that the user has set. If the
	// struct has a method Validate() error, Load calls it last; see [Invalid]. Into may also be a *[Named].
	Into any
}

// schema is the index of all settings, built by reflection over their structs. A key with other keys below it, such as http, is called
// a group.
//
// The code for the file, the variables, the flags and the documentation all uses this index, so it agrees on which settings exist. For
// the same reason, no third-party library reads the variables: a library would bring its own names, types and messages.
type schema struct {
	settings     []*setting
	byKey        map[string]*setting
	children     map[string][]string // the sorted names directly below each group; "" is the top level
	groupOrigins map[string]Origin   // where the user first set each group
	foreignNames map[string]string   // maps a key from a like tag to the setting's real name
	// secretNames are the names of the secret settings without their parent keys, such as "secret_key". They include the secret fields
	// of list items, even before a list is decoded.
	secretNames   []string
	namedSections []*userNamedSection
	replacedGroup string // the group of Config that a section of the same name replaces
}

func emptySchema() *schema {
	return &schema{byKey: map[string]*setting{}, children: map[string][]string{}, groupOrigins: map[string]Origin{}, foreignNames: map[string]string{}}
}

// backupKey is the key of the node's backup settings. A module named "backup" may take this key for its own settings. The program then
// has no continuous backup.
const backupKey = "backup"

// newSchema builds the index of all settings, from the node's Config and the modules' sections. An error is a bug in the program, not
// a mistake of the user.
func newSchema(core *Config, sections []Section) (*schema, error) {
	sch := emptySchema()
	if slices.ContainsFunc(sections, func(section Section) bool { return section.Key == backupKey }) {
		sch.replacedGroup = backupKey
	}
	if err := sch.addStruct("", reflect.ValueOf(core).Elem()); err != nil {
		return nil, err
	}
	for _, field := range sch.settings {
		if !isStructSlice(field.value.Type()) {
			field.flag = flagName(field.key)
		}
	}
	for _, section := range sections {
		switch {
		case slices.Contains(sch.children[""], section.Key):
			return nil, fmt.Errorf("configs: section %q: the name is taken", section.Key)
		case !formats.IsModuleName(section.Key) && !settingNamePattern.MatchString(section.Key):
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
	sch.addFileEnvNamesToSecrets()
	return sch, sch.checkUniqueEnvNames()
}

func (s *schema) addSection(section Section) error {
	named, ok := section.Into.(*Named)
	if !ok {
		return s.addStructPointer(section.Key, section.Into)
	}
	n, err := newUserNamedSection(section.Key, named)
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

// addStruct adds each field of the struct v as a setting, recursively. The argument group is the parent key, such as "http".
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
		case isSupportedType(field.Type), isStructSlice(field.Type):
			if field.Tag.Get("help") == "" {
				return fmt.Errorf("configs: %s: the field has no help tag", key)
			}
			secret := field.Tag.Get("secret")
			s.addSetting(&setting{
				key: key, shortFlag: field.Tag.Get("short"), help: field.Tag.Get("help"),
				secret: secret == "true" || secret == "optional", optional: secret == "optional", value: v.Field(i),
			})
			if isStructSlice(field.Type) && !isInListItem(group) {
				if err := s.checkListItemType(key, field.Type); err != nil {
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

// checkListItemType checks that the structs in a list setting have valid fields and tags. A bad type thus fails even if the list is empty.
// It also records which of the fields are secrets.
func (s *schema) checkListItemType(key string, list reflect.Type) error {
	trial := emptySchema()
	err := trial.addStruct(key, newListItem(list))
	s.secretNames = append(s.secretNames, trial.secretNames...)
	return err
}

func (s *schema) addSetting(field *setting) {
	if !isInListItem(field.key) && !isStructSlice(field.value.Type()) { // variables cannot set a list of groups
		field.env = VariableOf(field.key)
	}
	if name := lastKeySegment(field.key); field.secret && s.namedSectionForKey(field.key) == nil && !slices.Contains(s.secretNames, name) {
		s.secretNames = append(s.secretNames, name)
	}
	s.settings = append(s.settings, field)
	s.byKey[field.key] = field
}

// addFileEnvNamesToSecrets lets each secret be read from a file, by giving it a second environment variable with the suffix _FILE. It skips
// a secret if another setting already has that variable.
func (s *schema) addFileEnvNamesToSecrets() {
	taken := map[string]bool{}
	for _, field := range s.settings {
		taken[field.env] = true
	}
	for _, field := range s.settings {
		if field.secret && field.env != "" && !taken[field.env+fileSuffix] {
			field.fileEnv = field.env + fileSuffix
		}
	}
}

// checkUniqueEnvNames returns an error if two settings have the same variable, such as a.b_c and a_b.c.
func (s *schema) checkUniqueEnvNames() error {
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

// namedSectionForKey returns the [Named] section that contains a key, such as outlets for outlets.shop.topics or for outlets itself.
// It returns nil for any other key.
func (s *schema) namedSectionForKey(key string) *userNamedSection {
	section, _, _ := strings.Cut(key, ".")
	for _, n := range s.namedSections {
		if n.key == section {
			return n
		}
	}
	return nil
}

// namedSectionForVariable returns the [Named] section that an environment variable belongs to, such as outlets for
// HOLON_OUTLETS_SHOP_TOPICS. It returns nil for any other variable.
func (s *schema) namedSectionForVariable(variable string) *userNamedSection {
	for _, n := range s.namedSections {
		if _, ok := n.groupNameInVariable(variable); ok {
			return n
		}
	}
	return nil
}

// isSecret reports whether a key in the file names a secret, or is a likely typo of a secret's name. The argument section is the
// enclosing top-level key. For example, "url" is a secret in a webhook's settings, but not in the gateway's routes.
func (s *schema) isSecret(name, section string) bool {
	secrets := slices.Clone(s.secretNames)
	if section == "" || s.namedSectionForKey(section) != nil {
		for _, n := range s.namedSections {
			secrets = append(secrets, n.sample.secretNames...)
		}
	}
	return settingtext.Nearest(lastKeySegment(name), secrets) != ""
}

// originOf returns the file position, variable or flag to blame for an error in a key. If the user has not set the key, the result
// points to the enclosing entry, such as routes[0] or outlets.shop.
func (s *schema) originOf(key string) Origin {
	from := s.groupOrigins[key]
	if field := s.byKey[key]; field != nil {
		from = field.origin
	}
	end := strings.LastIndexAny(key, ".[")
	if from.Layer != FromDefault || end < 0 || !isInListItem(key) && s.namedSectionForKey(key) == nil {
		return from
	}
	if field := s.byKey[key[:end]]; field != nil && field.isList() {
		if item, err := strconv.Atoi(strings.Trim(key[end:], "[]")); err == nil && item >= 0 && field.origin.Layer != FromDefault {
			return field.itemOrigin(item)
		}
	}
	return s.originOf(key[:end])
}

// removeGroupIfUnconfigured removes the settings under a parent key, such as outlets.shop.kafka, if the user has configured nothing there.
// It reports whether the settings remain.
//
// The parent key counts as configured if the file has it, or if a variable or the program gives one of its settings a value. Empty
// values do not count, because templates often produce them.
func (s *schema) removeGroupIfUnconfigured(group string) (groupRemains bool) {
	inside := func(field *setting) bool { return strings.HasPrefix(field.key, group+".") }
	for _, field := range s.settings {
		if inside(field) && (field.origin.Layer == FromEnv || field.origin.Layer == FromProgram) && !field.isEmpty() {
			s.groupOrigins[group] = cmp.Or(s.groupOrigins[group], field.origin)
		}
	}
	if _, given := s.groupOrigins[group]; given {
		return true
	}
	s.settings = slices.DeleteFunc(s.settings, inside)
	maps.DeleteFunc(s.byKey, func(_ string, field *setting) bool { return inside(field) })
	return false
}

var (
	// pathSettingPattern matches the names of settings whose value is a path.
	pathSettingPattern = regexp.MustCompile(`(^|_)(dir|file|bundle)$`)
	// shellPathPattern matches a path that starts with ~ or contains a $VARIABLE. A shell would expand these, but holon does not.
	shellPathPattern = regexp.MustCompile(`^~|\$[{(A-Za-z_]`)
)

const noExpansionHint = "~ and variables are not expanded, so write the full path"

// unexpandedPathWarnings returns a warning for each path such as ~/data or ${DATA}/holon. Such a path names a folder that is literally
// called ~ or ${DATA}.
func (s *schema) unexpandedPathWarnings() (warnings []string) {
	for _, field := range s.settings {
		if field.origin.Layer == FromDefault || field.secret || field.value.Kind() != reflect.String {
			continue
		}
		if path := field.value.String(); pathSettingPattern.MatchString(lastKeySegment(field.key)) && shellPathPattern.MatchString(path) {
			warnings = append(warnings, field.key+" ("+field.origin.String()+") is "+settingtext.Quote(path)+", which is used as it is written: "+noExpansionHint)
		}
	}
	return warnings
}

// setting is one configurable field: its names, its value in the caller's struct, and where that value came from.
type setting struct {
	key string // such as http.addr
	env string // such as HOLON_HTTP_ADDR
	// fileEnv is the variable that names a file with the value, such as HOLON_DATABASE_FILE. Only secrets have one.
	fileEnv          string
	flag             string // such as http-addr; empty for the settings of a section
	shortFlag        string // the one-letter flag, usually empty
	help             string
	secret, optional bool
	value            reflect.Value
	origin           Origin
	itemOrigins      []Origin // the position of each item, if the file has a YAML list
}

// setFromText parses text into the setting. On an error the value stays unchanged.
func (s *setting) setFromText(text string, from Origin) *Error {
	if err := parseSettingValue(s.value, text); err != nil {
		return s.parseError(text, err, from)
	}
	s.origin, s.itemOrigins = from, nil
	return nil
}

// parseError returns the error for text that could not be parsed. The message never repeats a secret.
func (s *setting) parseError(text string, err error, from Origin) *Error {
	e := &Error{Origin: from, Key: s.key}
	switch want, hasFormat := errors.AsType[settingtext.FormatError](err); {
	case hasFormat && s.secret:
		e.Message = s.key + " must be " + string(want)
	case hasFormat:
		e.Message = s.key + " must be " + string(want) + ", not " + settingtext.Quote(text)
	case s.secret: // the type's own error may repeat the input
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

// itemOrigin returns where an item of a list setting was set.
func (s *setting) itemOrigin(item int) Origin {
	if item < len(s.itemOrigins) {
		return s.itemOrigins[item]
	}
	return s.origin
}

// envPrefix is the prefix of every setting's variable.
const envPrefix = "HOLON_"

// VariableOf returns the name of the environment variable for a setting's key.
func VariableOf(key string) string {
	return envPrefix + strings.ToUpper(strings.NewReplacer(".", "_", "-", "_").Replace(key))
}

func flagName(key string) string { return strings.NewReplacer(".", "-", "_", "-").Replace(key) }

// lastKeySegment returns the part of a key after its last dot.
func lastKeySegment(key string) string { return key[strings.LastIndexByte(key, '.')+1:] }

func joinKey(group, name string) string {
	if group == "" {
		return name
	}
	return group + "." + name
}

// isInListItem reports whether key is a field of a list item, such as routes[0].path.
func isInListItem(key string) bool { return strings.ContainsRune(key, '[') }
