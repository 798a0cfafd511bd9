package configs

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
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
	maxNamed = 100 // groups of one section
	nameRule = "a name is up to 40 lower-case letters and digits, and begins with a letter"
	// anyName stands for a group's name in the reference.
	anyName = "NAME"
)

var groupName = regexp.MustCompile(`^[a-z][a-z0-9]{0,39}$`)

// namedSection is a Named with the groups that the user has mentioned so far.
type namedSection struct {
	*Named
	key    string
	groups map[string]*namedGroup
	// sample has the settings of a group called anyName.
	sample *settings
}

// namedGroup has the settings of all kinds until [namedSection.settle] has removed those that the user did not give.
type namedGroup struct {
	key    string
	common any
	kinds  []Section
}

// newNamedSection finds out at once whether the structs can be settings.
func newNamedSection(key string, named *Named) (*namedSection, error) {
	n := &namedSection{Named: named, key: key, groups: map[string]*namedGroup{}, sample: noSettings()}
	if _, err := n.walk(n.sample, anyName); err != nil {
		return nil, err
	}
	return n, n.sample.checkNames()
}

func (n *namedSection) kindNames() []string { return slices.Sorted(maps.Keys(n.Kinds)) }

// walk adds the settings of a new group to st.
func (n *namedSection) walk(st *settings, name string) (*namedGroup, error) {
	g := &namedGroup{key: join(n.key, name), common: n.Common()}
	if err := st.walkInto(g.key, g.common); err != nil {
		return nil, err
	}
	for _, kind := range n.kindNames() {
		if !validName.MatchString(kind) || slices.Contains(st.names[g.key], kind) {
			return nil, fmt.Errorf("configs: %s: a kind cannot be named %q: use lower-case letters, digits and underscores, and none of %s",
				n.key, kind, strings.Join(st.names[g.key], ", "))
		}
		s := Section{Key: kind, Into: n.Kinds[kind]()}
		if err := st.walkInto(join(g.key, kind), s.Into); err != nil {
			return nil, err
		}
		st.names[g.key], g.kinds = append(st.names[g.key], kind), append(g.kinds, s)
	}
	slices.Sort(st.names[g.key])
	st.nameFiles()
	return g, nil
}

// open makes sure that st has the settings of the group.
func (n *namedSection) open(st *settings, name string, from Origin) *Error {
	e := &Error{Origin: from, Key: n.key}
	switch {
	case n.groups[name] != nil:
		return nil
	case !groupName.MatchString(name):
		e.Message, e.Hint = quote(name)+" cannot be a name in "+n.key, nameRule
		if word := strings.ToLower(strings.NewReplacer("-", "", "_", "", ".", "").Replace(name)); groupName.MatchString(word) {
			e.Hint += ": try " + word
		}
	case len(n.groups) == maxNamed:
		e.Message = fmt.Sprintf("%s has more than %d names", n.key, maxNamed)
	default:
		g, err := n.walk(st, name)
		if err == nil { // newNamedSection has walked such a group
			n.groups[name] = g
			return nil
		}
		e.Message = err.Error()
	}
	return e
}

// nameIn returns the name of the group that a variable would belong to. It reports false for a variable of another section.
func (n *namedSection) nameIn(variable string) (string, bool) {
	rest, ok := strings.CutPrefix(variable, envName(n.key)+"_")
	word, _, _ := strings.Cut(rest, "_")
	return strings.ToLower(word), ok
}

// settle removes the groups and kinds that were opened for a variable or a key that the user might have given, and did not.
func (n *namedSection) settle(st *settings) {
	maps.DeleteFunc(n.groups, func(_ string, g *namedGroup) bool {
		g.kinds = slices.DeleteFunc(g.kinds, func(kind Section) bool { return !st.keepIfGiven(join(g.key, kind.Key)) })
		return !st.keepIfGiven(g.key)
	})
}

// keepIfGiven reports whether the file has the group, or a variable has given one of its settings a value. Otherwise it removes the group's
// settings. An empty variable is not enough, as templates set those.
func (st *settings) keepIfGiven(group string) bool {
	inside := func(l *leaf) bool { return strings.HasPrefix(l.key, group+".") }
	for _, l := range st.leaves {
		if inside(l) && l.origin.Layer == FromEnv && !l.isEmpty() {
			st.lines[group] = cmp.Or(st.lines[group], l.origin)
		}
	}
	if _, given := st.lines[group]; given {
		return true
	}
	st.leaves = slices.DeleteFunc(st.leaves, inside)
	maps.DeleteFunc(st.byKey, func(_ string, l *leaf) bool { return inside(l) })
	return false
}

func (l *leaf) isEmpty() bool {
	return (l.isList() || l.value.Kind() == reflect.String) && l.value.Len() == 0
}

// validate checks each group, and passes the valid ones to Add.
func (n *namedSection) validate(st *settings, p *problems) {
	names := slices.Sorted(maps.Keys(n.groups))
	inFile := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return st.lines[n.groups[name].key].Layer != FromFile })
	for _, name := range names {
		g, found := n.groups[name], &problems{}
		if len(g.kinds) == 0 && slices.ContainsFunc(st.passed, func(key string) bool { return strings.HasPrefix(key, g.key+".") }) {
			continue // only a later release has its kind, and a warning says so
		}
		st.check(g.key, g.common, found)
		switch len(g.kinds) {
		case 0:
			found.add(&Error{Origin: st.lines[g.key], Key: g.key, Message: g.key + " needs one of the groups " + strings.Join(n.kindNames(), ", ")})
		case 1:
			st.check(join(g.key, g.kinds[0].Key), g.kinds[0].Into, found)
		default:
			first, second := join(g.key, g.kinds[0].Key), join(g.key, g.kinds[1].Key)
			found.add(&Error{
				Origin: st.lines[second], Key: g.key, Message: g.key + " has both " + g.kinds[0].Key + " and " + g.kinds[1].Key,
				Hint: g.kinds[0].Key + " comes from " + st.lines[first].String() + "; remove one, or give each a name of its own in " + n.key,
			})
		}
		if len(found.errs) == 0 {
			n.Add(name, g.common, g.kinds[0])
			continue
		}
		if meant := Nearest(name, inFile); meant != "" && meant != name {
			p.add(&Error{Origin: st.lines[g.key], Key: g.key, Message: "the file has no " + g.key, Hint: didYouMean(meant)})
		}
		for _, e := range found.errs {
			p.add(e)
		}
	}
}
