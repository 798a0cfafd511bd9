package loader

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"reflect"
	"slices"
	"strings"

	"holon/configs/runtime/settingtext"
)

// applyEnv applies the HOLON_* environment variables to the settings, in alphabetical order, and returns warnings.
//
// An unknown variable usually causes a warning. The exceptions are:
//   - A likely typo is an error, because the intended setting would silently not apply.
//   - A variable with the prefix of a [Named] section, such as HOLON_OUTLETS_, is an error, because no other program uses that prefix.
//   - A variable that Kubernetes or Docker has generated for a service is ignored.
func (ld *loader) applyEnv() (warnings []string) {
	sch, s := ld.schema, ld.sources
	links := newServiceLinkDetector(s.Env)
	ld.addNamedGroupsFromEnv(links)
	known := append([]string{configVariable}, s.KnownEnv...)
	byEnv := map[string]*setting{}
	for _, field := range sch.settings {
		for _, name := range []string{field.env, field.fileEnv} {
			if name != "" {
				byEnv[name] = field
				known = append(known, name)
			}
		}
	}
	later := ld.laterReleaseEnvNames()
	unprefixed := make([]string, len(known))
	for i, name := range known {
		unprefixed[i] = strings.TrimPrefix(name, envPrefix) // the shared prefix would make short names seem similar
	}
	slices.Sort(unprefixed)
	for _, kv := range slices.Sorted(slices.Values(s.Env)) {
		name, value, ok := strings.Cut(kv, "=")
		if !ok || !strings.HasPrefix(name, envPrefix) || links.isServiceLink(kv) {
			continue
		}
		from := Origin{Layer: FromEnv, Name: name}
		if field := byEnv[name]; field != nil && field.fileEnv != "" {
			ld.problems.add(ld.applySecret(field))
			delete(byEnv, field.fileEnv) // applySecret has read both variables
			continue
		} else if field != nil {
			ld.problems.add(field.setFromText(value, from))
			continue
		}
		if slices.Contains(known, name) || later[name] != "" && ld.skipIfFromLaterRelease(later[name], from) {
			continue
		}
		if best := settingtext.Nearest(strings.TrimPrefix(name, envPrefix), unprefixed); best != "" && !isMisleadingTypoSuggestion(name, envPrefix+best, known) {
			ld.problems.add(&Error{Origin: from, Message: "unknown variable", Hint: settingtext.DidYouMean(envPrefix + best)})
			continue
		}
		if links.looksLikeServiceLink(kv) {
			continue
		}
		switch n, hint := sch.namedSectionForVariable(name), ld.missingFeatureHint(name); {
		case n != nil:
			form := VariableOf(joinKey(n.key, placeholderName)) + "_SETTING"
			ld.problems.add(&Error{Origin: from, Message: "unknown variable", Next: "holon config reference",
				Hint: cmp.Or(hint, fmt.Sprintf("%s takes up to %d names, with variables of the form %s; %s", n.key, maxNamedGroups, form, groupNameRule))})
		case hint != "":
			warnings = append(warnings, "the variable "+name+" is not a setting of this program and is ignored: "+hint)
		default:
			warnings = append(warnings, "the variable "+name+" is not a setting of this program and is ignored")
		}
	}
	return warnings
}

// addNamedGroupsFromEnv adds to the schema the user-named groups of settings that occur in environment variables. For example,
// HOLON_OUTLETS_SHOP_TOPICS adds the group outlets.shop. applyEnv can then find the group's settings.
func (ld *loader) addNamedGroupsFromEnv(links serviceLinkDetector) {
	for _, kv := range slices.Sorted(slices.Values(ld.sources.Env)) {
		variable, _, _ := strings.Cut(kv, "=")
		if n := ld.schema.namedSectionForVariable(variable); n != nil && !links.looksLikeServiceLink(kv) {
			name, _ := n.groupNameInVariable(variable)
			_ = n.ensureGroup(ld.schema, name, Origin{}) // on an error the variable stays unknown, and applyEnv rejects it
		}
	}
}

// missingFeatureHint returns a hint if a variable sets a feature that this program lacks, such as a Kafka broker. The hints come from
// Sources.Absent. For any other variable it returns "".
func (ld *loader) missingFeatureHint(variable string) string {
	for _, general := range slices.Sorted(maps.Keys(ld.sources.Absent)) {
		if slices.ContainsFunc(ld.schema.expandKeyPlaceholders(general), func(key string) bool { return strings.HasPrefix(variable, VariableOf(key)+"_") }) {
			return ld.sources.Absent[general]
		}
	}
	return ""
}

// isMisleadingTypoSuggestion reports whether an unknown variable would wrongly be taken for a typo of a secret's _FILE variable. For
// example, HOLON_DATABASE_ROLE is only two edits from HOLON_DATABASE_FILE, but ROLE is a different word.
func isMisleadingTypoSuggestion(name, nearest string, known []string) bool {
	secret, forFile := strings.CutSuffix(nearest, fileSuffix)
	return forFile && slices.Contains(known, secret) && strings.HasPrefix(name, secret+"_") && settingtext.EditDistance([]rune(name), []rune(nearest)) > 1
}

// applySecret sets a secret from its variable, or from the file that its _FILE variable names.
func (ld *loader) applySecret(field *setting) *Error {
	text, from, e := ld.sources.lookupSecret(field.env)
	switch trimmed := trimNewlines(text); {
	case e != nil:
		e.Key = field.key
		return e
	case from.File != "" && field.isList():
		text = linesToCommaList(text)
	case trimmed == text:
	case field.flag != "" || field.value.Kind() != reflect.String && parseSettingValue(reflect.New(field.value.Type()).Elem(), text) != nil:
		text = trimmed
	case !field.isList() && !strings.Contains(trimmed, "\n"): // keep the newline: a module may have encrypted data with it
		ld.warnings = append(ld.warnings, field.env+" ends with a newline, which counts as part of "+field.key+
			": remove it unless that is intended, or use "+field.fileEnv)
	}
	return field.setFromText(text, from)
}

// linesToCommaList converts a list with one item per line into a comma-separated list.
func linesToCommaList(text string) string {
	var items []string
	for line := range strings.Lines(text) {
		if line = strings.TrimSuffix(strings.TrimSpace(line), ","); line != "" {
			items = append(items, line)
		}
	}
	return strings.Join(items, ",")
}

// lookupEnv returns the value of a variable in s.Env, and whether the variable is set.
func (s Sources) lookupEnv(name string) (string, bool) {
	for _, kv := range s.Env {
		if k, v, ok := strings.Cut(kv, "="); ok && k == name {
			return v, true
		}
	}
	return "", false
}

// applyPlatformVariables applies the variables PORT and DATABASE_URL, which hosting platforms set. The user must opt in with the
// setting platform_variables, because DATABASE_URL may be meant for another purpose. If that setting is absent, the user gets a
// warning that the variables are ignored, and a start creates no SQLite file.
func (l *Loaded) applyPlatformVariables(s Sources) {
	c := &l.Config
	if !c.PlatformVariables && l.Origin("platform_variables").Layer != FromDefault {
		return
	}
	_, configuredPort, _ := net.SplitHostPort(c.HTTP.Addr) // Validate reports a malformed address
	if port, _ := s.lookupEnv("PORT"); strings.TrimSpace(port) != "" {
		port = strings.TrimSpace(port)
		from := l.Origin("http.addr")
		unset := from.Layer == FromDefault || from.Layer == FromEnv && isContainerDefaultAddr(c.HTTP.Addr)
		l.applyPlatformVariable("PORT", "http.addr", ":"+port, unset, port == configuredPort)
	}
	if url, _ := s.lookupEnv("DATABASE_URL"); strings.TrimSpace(url) != "" {
		url = strings.TrimSpace(url)
		isUnset := l.Origin("database").Layer == FromDefault
		l.IgnoresDatabaseURL = isUnset && !c.PlatformVariables
		l.applyPlatformVariable("DATABASE_URL", "database", url, isUnset, url == c.Database)
	}
}

// applyPlatformVariable copies a hosting platform's variable, such as PORT, into a setting. It does so only if platform_variables is
// enabled and the user has not set that setting. An ignored variable causes a warning, unless the setting has the same value.
func (l *Loaded) applyPlatformVariable(variable, key, text string, isUnset, hasSameValue bool) {
	field := l.schema.byKey[key]
	switch {
	case isUnset && l.Config.PlatformVariables:
		field.value.SetString(text)
		field.origin = Origin{Layer: FromEnv, Name: variable}
	case hasSameValue:
	case isUnset:
		l.Warnings = append(l.Warnings, fmt.Sprintf("the variable %s is ignored and does not set %s: "+
			"set HOLON_PLATFORM_VARIABLES=true to use it, or false to silence this warning", variable, key))
	default:
		l.Warnings = append(l.Warnings, fmt.Sprintf("the variable %s is ignored, as %s comes from %s: "+
			"HOLON_PLATFORM_VARIABLES=false silences this warning", variable, key, field.origin))
	}
}

// isContainerDefaultAddr reports whether addr is the default HTTP address of holon's container images. The variable PORT may override this
// default, although the image sets it explicitly.
func isContainerDefaultAddr(addr string) bool { return addr == ":8080" || addr == "0.0.0.0:8080" }
