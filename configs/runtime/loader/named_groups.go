package loader

import (
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"

	"holon/configs/runtime/settingtext"
)

// Named describes a part of the configuration whose keys the user chooses, such as "warehouse" in outlets.warehouse. Each such key
// holds a group of settings. Use a *Named as the Into of a [Section].
//
// Each group has the common settings, and the settings of exactly one kind. In outlets.warehouse.kafka.topic, the kind is kafka. The
// user may set a group in the file, with environment variables, or both.
//
// A name has only lower-case letters and digits. That makes it clear where the name ends in HOLON_OUTLETS_WAREHOUSE_KAFKA_TOPIC.
type Named struct {
	// Help describes these settings in the documented configuration file that [Reference] generates.
	Help string
	// Common returns the settings that all groups share, whatever their kind. Kinds maps each kind, such as "kafka", to a function
	// that returns its additional settings. Each function returns a pointer to a new struct with defaults.
	Common func() any
	Kinds  map[string]func() any
	// Add is called once for each valid group of settings that the user has named, such as outlets.shop, in alphabetical order.
	// kind.Key is the group's type, such as "kafka".
	Add func(name string, common any, kind Section)
}

const (
	maxNamedGroups = 100 // per section
	groupNameRule  = "a name is up to 40 lower-case letters and digits, and begins with a letter"
	// placeholderName stands for a user-chosen name in generated documentation and hints, as in outlets.NAME.
	placeholderName = "NAME"
)

var groupNamePattern = regexp.MustCompile(`^[a-z][a-z0-9]{0,39}$`)

// userNamedSection holds the groups of settings that the user has named under one top-level key, such as outlets.shop and outlets.bank.
type userNamedSection struct {
	*Named
	key    string
	groups map[string]*userNamedGroup
	// sample holds the settings of one example group, such as outlets.NAME. It lets holon document and list the possible keys, even if
	// the user has configured no group.
	sample *schema
}

// userNamedGroup holds the settings under one user-chosen name, such as outlets.shop. At first it has the settings of every kind, such as
// kafka and webhook. removeUnsetGroups later removes the kinds that the user has not set.
type userNamedGroup struct {
	key    string
	common any
	kinds  []Section
}

// newUserNamedSection returns an empty section for settings under user-chosen names, such as outlets.shop. It checks the settings
// structs at once, so that a bad struct fails even if the user configures nothing.
func newUserNamedSection(key string, named *Named) (*userNamedSection, error) {
	n := &userNamedSection{Named: named, key: key, groups: map[string]*userNamedGroup{}, sample: emptySchema()}
	if _, err := n.addGroup(n.sample, placeholderName); err != nil {
		return nil, err
	}
	return n, n.sample.checkUniqueEnvNames()
}

func (n *userNamedSection) kindNames() []string { return slices.Sorted(maps.Keys(n.Kinds)) }

// addGroup adds to sch all settings under a user-chosen name, such as outlets.shop.
func (n *userNamedSection) addGroup(sch *schema, name string) (*userNamedGroup, error) {
	g := &userNamedGroup{key: joinKey(n.key, name), common: n.Common()}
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
	sch.addFileEnvNamesToSecrets()
	return g, nil
}

// ensureGroup adds to sch the settings under a user-chosen name, unless they exist already. It returns an error if the name is
// invalid, or if there are too many names.
func (n *userNamedSection) ensureGroup(sch *schema, name string, from Origin) *Error {
	e := &Error{Origin: from, Key: n.key}
	switch {
	case n.groups[name] != nil:
		return nil
	case !groupNamePattern.MatchString(name):
		e.Message, e.Hint = settingtext.Quote(name)+" cannot be a name in "+n.key, groupNameRule
		if suggestion := strings.ToLower(strings.NewReplacer("-", "", "_", "", ".", "").Replace(name)); groupNamePattern.MatchString(suggestion) {
			e.Hint += ": try " + suggestion
		}
	case len(n.groups) == maxNamedGroups:
		e.Message = fmt.Sprintf("%s has more than %d names", n.key, maxNamedGroups)
	default:
		g, err := n.addGroup(sch, name)
		if err == nil { // expected: newUserNamedSection has checked the structs
			n.groups[name] = g
			return nil
		}
		e.Message = err.Error()
	}
	return e
}

// groupNameInVariable returns the user-chosen name in an environment variable, such as "shop" for HOLON_OUTLETS_SHOP_TOPICS. It
// reports false if the variable lacks this section's prefix.
func (n *userNamedSection) groupNameInVariable(variable string) (string, bool) {
	suffix, ok := strings.CutPrefix(variable, VariableOf(n.key)+"_")
	name, _, _ := strings.Cut(suffix, "_")
	return strings.ToLower(name), ok
}

// removeUnsetGroups removes the groups of settings for which the user gave no value. Loading adds every possible group in advance,
// such as both outlets.shop.kafka and outlets.shop.webhook.
func (n *userNamedSection) removeUnsetGroups(sch *schema) {
	maps.DeleteFunc(n.groups, func(_ string, g *userNamedGroup) bool {
		g.kinds = slices.DeleteFunc(g.kinds, func(kind Section) bool { return !sch.removeGroupIfUnconfigured(joinKey(g.key, kind.Key)) })
		return !sch.removeGroupIfUnconfigured(g.key)
	})
}
