package configs

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Named describes a section that holds groups with names of the user's choice, such as outlets.warehouse. Use a *Named as the Into of
// a [Section].
//
// Each group has the common settings, and the settings of exactly one kind, such as outlets.warehouse.kafka.topic. The user may set a
// group in the file, with variables, or both.
//
// A name has only lower-case letters and digits. That makes it clear where the name ends in HOLON_OUTLETS_WAREHOUSE_KAFKA_TOPIC.
type Named struct {
	// Help describes the purpose of the groups, for [Reference].
	Help string
	// Common and each function in Kinds return a pointer to a new struct with defaults, like Section.Into.
	Common func() any
	Kinds  map[string]func() any
	// Add is called for each valid group, in the order of their names. kind.Key is the kind's name in Kinds.
	Add func(name string, common any, kind Section)
}

const (
	maxNamedGroups = 100 // per section
	groupNameRule  = "a name is up to 40 lower-case letters and digits, and begins with a letter"
	// placeholderName takes the place of a group's name in the reference.
	placeholderName = "NAME"
)

var groupNamePattern = regexp.MustCompile(`^[a-z][a-z0-9]{0,39}$`)

// namedSection is a Named together with the groups that the file and the variables refer to.
type namedSection struct {
	*Named
	key    string
	groups map[string]*namedGroup
	// sample holds the settings of one group named placeholderName, for the reference and for Known.
	sample *schema
}

// namedGroup is one group of a named section. It has the settings of every kind until removeUnsetGroups removes the unset kinds.
type namedGroup struct {
	key    string
	common any
	kinds  []Section
}

// newNamedSection checks the structs of named, so that a bad struct fails even if the user sets no group.
func newNamedSection(key string, named *Named) (*namedSection, error) {
	n := &namedSection{Named: named, key: key, groups: map[string]*namedGroup{}, sample: emptySchema()}
	if _, err := n.addGroup(n.sample, placeholderName); err != nil {
		return nil, err
	}
	return n, n.sample.checkVariableClashes()
}

func (n *namedSection) kindNames() []string { return slices.Sorted(maps.Keys(n.Kinds)) }

// addGroup adds the settings of a new group to sch.
func (n *namedSection) addGroup(sch *schema, name string) (*namedGroup, error) {
	g := &namedGroup{key: joinKey(n.key, name), common: n.Common()}
	if err := sch.addStructPointer(g.key, g.common); err != nil {
		return nil, err
	}
	for _, kind := range n.kindNames() {
		if !settingNamePattern.MatchString(kind) || slices.Contains(sch.children[g.key], kind) {
			return nil, fmt.Errorf("configs: %s: a kind cannot be named %q: use lower-case letters, digits and underscores, and none of %s",
				n.key, kind, strings.Join(sch.children[g.key], ", "))
		}
		s := Section{Key: kind, Into: n.Kinds[kind]()}
		if err := sch.addStructPointer(joinKey(g.key, kind), s.Into); err != nil {
			return nil, err
		}
		sch.children[g.key], g.kinds = append(sch.children[g.key], kind), append(g.kinds, s)
	}
	slices.Sort(sch.children[g.key])
	sch.assignFileVariables()
	return g, nil
}

// ensureGroup adds the group to sch unless it exists already. It returns an error for a bad name or too many groups.
func (n *namedSection) ensureGroup(sch *schema, name string, from Origin) *Error {
	e := &Error{Origin: from, Key: n.key}
	switch {
	case n.groups[name] != nil:
		return nil
	case !groupNamePattern.MatchString(name):
		e.Message, e.Hint = quote(name)+" cannot be a name in "+n.key, groupNameRule
		if suggestion := strings.ToLower(strings.NewReplacer("-", "", "_", "", ".", "").Replace(name)); groupNamePattern.MatchString(suggestion) {
			e.Hint += ": try " + suggestion
		}
	case len(n.groups) == maxNamedGroups:
		e.Message = fmt.Sprintf("%s has more than %d names", n.key, maxNamedGroups)
	default:
		g, err := n.addGroup(sch, name)
		if err == nil { // expected: newNamedSection has checked the structs
			n.groups[name] = g
			return nil
		}
		e.Message = err.Error()
	}
	return e
}

// groupNameInVariable returns the group name that a variable contains. It reports false for a variable of another section.
func (n *namedSection) groupNameInVariable(variable string) (string, bool) {
	suffix, ok := strings.CutPrefix(variable, envName(n.key)+"_")
	name, _, _ := strings.Cut(suffix, "_")
	return strings.ToLower(name), ok
}

// removeUnsetGroups removes the groups and kinds that were added in advance, but that the user did not set.
func (n *namedSection) removeUnsetGroups(sch *schema) {
	maps.DeleteFunc(n.groups, func(_ string, g *namedGroup) bool {
		g.kinds = slices.DeleteFunc(g.kinds, func(kind Section) bool { return !sch.keepGroupIfSet(joinKey(g.key, kind.Key)) })
		return !sch.keepGroupIfSet(g.key)
	})
}
