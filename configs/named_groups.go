package configs

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
)

// Named is the Into of a [Section] whose groups the user names, such as outlets.warehouse. Each group has the common settings and the
// settings of exactly one kind, such as outlets.warehouse.kafka.topic. The file, variables or both may give a group.
//
// A name is one word of lower-case letters and digits, so that it is clear where it ends in HOLON_OUTLETS_WAREHOUSE_KAFKA_TOPIC.
type Named struct {
	// Help says in the reference what the groups are for.
	Help string
	// Common and each of Kinds return a new pointer to a struct with defaults, as the Into of another Section is.
	Common func() any
	Kinds  map[string]func() any
	// Add gets each valid group, in the order of their names. The Key of kind is its name in Kinds.
	Add func(name string, common any, kind Section)
}

const (
	maxNamedGroups = 100 // groups of one section
	groupNameRule  = "a name is up to 40 lower-case letters and digits, and begins with a letter"
	// placeholderName stands for a group's name in the reference.
	placeholderName = "NAME"
)

var groupNamePattern = regexp.MustCompile(`^[a-z][a-z0-9]{0,39}$`)

// namedSection is a Named with the groups that the user has mentioned so far.
type namedSection struct {
	*Named
	key    string
	groups map[string]*namedGroup
	// sample has the settings of a group called placeholderName.
	sample *schema
}

// namedGroup has the settings of all kinds until [namedSection.settle] has removed those that the user did not give.
type namedGroup struct {
	key    string
	common any
	kinds  []Section
}

// newNamedSection finds out at once whether the structs can be settings.
func newNamedSection(key string, named *Named) (*namedSection, error) {
	n := &namedSection{Named: named, key: key, groups: map[string]*namedGroup{}, sample: emptySchema()}
	if _, err := n.addGroup(n.sample, placeholderName); err != nil {
		return nil, err
	}
	return n, n.sample.checkVariableClashes()
}

func (n *namedSection) kindNames() []string { return slices.Sorted(maps.Keys(n.Kinds)) }

// addGroup adds the settings of a new group to st.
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

// ensureGroup makes sure that st has the settings of the group.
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
		if err == nil { // newNamedSection has walked such a group
			n.groups[name] = g
			return nil
		}
		e.Message = err.Error()
	}
	return e
}

// groupNameInVariable returns the name of the group that a variable would belong to. It reports false for a variable of another section.
func (n *namedSection) groupNameInVariable(variable string) (string, bool) {
	suffix, ok := strings.CutPrefix(variable, envName(n.key)+"_")
	name, _, _ := strings.Cut(suffix, "_")
	return strings.ToLower(name), ok
}

// removeUnsetGroups removes the groups and kinds that were opened for a variable or a key that the user might have given, and did not.
func (n *namedSection) removeUnsetGroups(sch *schema) {
	maps.DeleteFunc(n.groups, func(_ string, g *namedGroup) bool {
		g.kinds = slices.DeleteFunc(g.kinds, func(kind Section) bool { return !sch.keepGroupIfSet(joinKey(g.key, kind.Key)) })
		return !sch.keepGroupIfSet(g.key)
	})
}
