package configs

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// applyEnv sets what the environment says, in the order of names. A name that looks like a slip of the finger is
// refused, because the setting it was meant for would silently not apply. Any other unknown one is only warned of, and a service
// link not even that. A variable of a named section is refused too, because no other program has one.
func (st *settings) applyEnv(s Sources, p *problems) (warnings []string) {
	linked := linksIn(s.Env)
	st.openNamed(s.Env, linked)
	known := append([]string{configEnv}, s.KnownEnv...)
	byEnv := map[string]*leaf{}
	for _, l := range st.leaves {
		for _, name := range []string{l.env, l.fileEnv} {
			if name != "" {
				byEnv[name] = l
				known = append(known, name)
			}
		}
	}
	later := st.laterVariables()
	bare := make([]string, len(known))
	for i, name := range known {
		bare[i] = strings.TrimPrefix(name, envPrefix) // the prefix must not make short names look alike
	}
	slices.Sort(bare)
	for _, kv := range slices.Sorted(slices.Values(s.Env)) {
		name, value, ok := strings.Cut(kv, "=")
		if !ok || !strings.HasPrefix(name, envPrefix) {
			continue
		}
		link := linked.of(kv)
		if link == sureLink {
			continue
		}
		from := Origin{Layer: FromEnv, Name: name}
		if l := byEnv[name]; l != nil && l.fileEnv != "" {
			p.add(st.applySecret(l, s))
			delete(byEnv, l.fileEnv) // that has been read too
			continue
		} else if l != nil {
			p.add(l.take(value, from))
			continue
		}
		if slices.Contains(known, name) || later[name] != "" && st.passOver(later[name], from) {
			continue
		}
		if best := Nearest(strings.TrimPrefix(name, envPrefix), bare); best != "" && !otherWord(name, envPrefix+best, known) {
			p.add(&Error{Origin: from, Message: "unknown variable", Hint: didYouMean(envPrefix + best)})
			continue
		}
		if link != noLink {
			continue
		}
		switch n, why := st.namedOfVariable(name), st.whyAbsent(name); {
		case n != nil:
			form := envName(join(n.key, anyName)) + "_SETTING"
			p.add(&Error{Origin: from, Message: "unknown variable", Next: "holon config reference",
				Hint: cmp.Or(why, fmt.Sprintf("%s takes up to %d names, with variables of the form %s; %s", n.key, maxNamed, form, nameRule))})
		case why != "":
			warnings = append(warnings, "the variable "+name+" is not a setting of this program and is ignored: "+why)
		default:
			warnings = append(warnings, "the variable "+name+" is not a setting of holon and is ignored")
		}
	}
	return warnings
}

// openNamed opens the groups that variables may mean, so that their settings are known like all others.
func (st *settings) openNamed(environ []string, linked links) {
	for _, kv := range slices.Sorted(slices.Values(environ)) {
		variable, _, _ := strings.Cut(kv, "=")
		if n := st.namedOfVariable(variable); n != nil && linked.of(kv) == noLink {
			name, _ := n.nameIn(variable)
			_ = n.open(st, name, Origin{}) // the variable then stays unknown, and applyEnv refuses it
		}
	}
}

func (st *settings) namedOfVariable(variable string) *namedSection {
	for _, n := range st.named {
		if _, ok := n.nameIn(variable); ok {
			return n
		}
	}
	return nil
}

// whyAbsent returns what Sources.Absent says of the group that a variable belongs to.
func (st *settings) whyAbsent(variable string) string {
	for _, general := range slices.Sorted(maps.Keys(st.absent)) {
		if slices.ContainsFunc(st.particular(general), func(key string) bool { return strings.HasPrefix(variable, envName(key)+"_") }) {
			return st.absent[general]
		}
	}
	return ""
}
