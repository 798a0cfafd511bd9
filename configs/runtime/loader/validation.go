package loader

import (
	"errors"
	"maps"
	"reflect"
	"slices"
	"strings"

	"holon/configs/runtime/settingtext"
)

// validator calls the Validate methods of all settings, and adds to each error where the value was set.
type validator struct {
	schema *schema
	// skippedKeys are the keys that the user has set, but that are ignored because only a newer release has them.
	skippedKeys []string
	problems    *problemList
}

// validate checks the node's own settings, and the settings of every module.
func (v *validator) validate(core *Config, modules []string, sections []Section) {
	v.validateModules(core.Modules, modules)
	for i, m := range core.GuardedModules {
		if !slices.Contains(modules, m) {
			v.addItemError("guarded_modules", i, "names an unknown module "+settingtext.Quote(m), suggestionHint(m, modules, "valid modules"))
		}
	}
	v.validateGroup("", core)
	for _, s := range sections {
		v.validateGroup(s.Key, s.Into)
	}
	for _, n := range v.schema.namedSections {
		v.validateNamedSection(n)
	}
}

// validateModules checks that the setting "modules" names only modules of the program. Config.Validate cannot do this, because only
// the caller of Load has the valid names.
func (v *validator) validateModules(modules, valid []string) {
	if len(modules) == 0 {
		v.addItemError("modules", 0, "must name at least one module", "for a node without modules, use none")
	}
	names := slices.Sorted(slices.Values(append([]string{All}, valid...)))
	for i, m := range modules {
		switch {
		case m == None && !slices.Contains(valid, None):
			if len(modules) > 1 {
				v.addItemError("modules", i, `must be "none" alone or a list without it`, "")
			}
		case !slices.Contains(names, m):
			v.addItemError("modules", i, "names an unknown module "+settingtext.Quote(m), suggestionHint(m, names, "valid modules"))
		case slices.Contains(modules[:i], m):
			v.addItemError("modules", i, "names "+settingtext.Quote(m)+" twice", "")
		case m == All && len(modules) > 1:
			v.addItemError("modules", i, `must be "all" alone or a list without it`, "")
		}
	}
}

// addItemError records an error about one item of a list setting. The argument item is the item's index.
func (v *validator) addItemError(key string, item int, message, hint string) {
	v.problems.add(&Error{Origin: v.schema.byKey[key].itemOrigin(item), Key: key, Message: key + " " + message, Hint: hint})
}

// validateNamedSection validates each user-named group of settings, such as outlets.shop. It passes the valid groups to Named.Add.
func (v *validator) validateNamedSection(n *userNamedSection) {
	sch := v.schema
	names := slices.Sorted(maps.Keys(n.groups))
	inFile := slices.DeleteFunc(slices.Clone(names), func(name string) bool { return sch.groupOrigins[n.groups[name].key].Layer != FromFile })
	for _, name := range names {
		g, found := n.groups[name], &problemList{}
		if len(g.kinds) == 0 && slices.ContainsFunc(v.skippedKeys, func(key string) bool { return strings.HasPrefix(key, g.key+".") }) {
			continue // only a later release has the group's kind, which was already reported as a warning
		}
		inner := validator{schema: sch, problems: found}
		inner.validateGroup(g.key, g.common)
		switch len(g.kinds) {
		case 0:
			found.add(&Error{Origin: sch.groupOrigins[g.key], Key: g.key, Message: g.key + " needs one of the groups " + strings.Join(n.kindNames(), ", ")})
		case 1:
			inner.validateGroup(joinKey(g.key, g.kinds[0].Key), g.kinds[0].Into)
		default:
			first, second := joinKey(g.key, g.kinds[0].Key), joinKey(g.key, g.kinds[1].Key)
			found.add(&Error{
				Origin: sch.groupOrigins[second], Key: g.key, Message: g.key + " has both " + g.kinds[0].Key + " and " + g.kinds[1].Key,
				Hint: g.kinds[0].Key + " comes from " + sch.groupOrigins[first].String() + "; remove one, or give each a name of its own in " + n.key,
			})
		}
		if len(found.errs) == 0 {
			n.Add(name, g.common, g.kinds[0])
			continue
		}
		if meant := settingtext.Nearest(name, inFile); meant != "" && meant != name {
			v.problems.add(&Error{Origin: sch.groupOrigins[g.key], Key: g.key, Message: "the file has no " + g.key, Hint: settingtext.DidYouMean(meant)})
		}
		for _, e := range found.errs {
			v.problems.add(e)
		}
	}
}

// validateGroup calls the Validate method of a settings struct, if it has one, and records the errors. The argument group is the
// struct's key in the configuration file.
func (v *validator) validateGroup(group string, into any) {
	target, ok := into.(interface{ Validate() error })
	if !ok {
		return
	}
	errs := flattenErrors(target.Validate())
	for i := 0; i < maxCaseCorrections && v.fixCaseOfRejectedValues(group, errs); i++ {
		errs = flattenErrors(target.Validate())
	}
	for _, err := range errs {
		if invalid, ok := errors.AsType[*settingtext.InvalidError](err); ok {
			key := joinKey(group, invalid.Key)
			v.problems.add(&Error{Origin: v.schema.originOf(key), Key: key, Message: key + " " + invalid.Message, Hint: invalid.Hint})
		} else { // the error is about the group as a whole
			v.problems.add(&Error{Origin: v.schema.groupOrigins[group], Key: group, Message: group + ": " + firstLine(err.Error())})
		}
	}
}

// maxCaseCorrections limits how often settings are validated again after a value's case was corrected, as from "JSON" to "json". One
// repetition is not enough, because a corrected value may enable the check of another setting.
const maxCaseCorrections = 3

// fixCaseOfRejectedValues fixes values that OneOf rejected only for their upper or lower case, such as "JSON" for "json". It reports whether it
// changed any value.
func (v *validator) fixCaseOfRejectedValues(group string, errs []error) (changed bool) {
	for _, err := range errs {
		invalid, ok := errors.AsType[*settingtext.InvalidError](err)
		if !ok || invalid.Corrected == "" {
			continue
		}
		if field := v.schema.byKey[joinKey(group, invalid.Key)]; field != nil && field.value.Kind() == reflect.String && field.value.String() == invalid.Given {
			field.value.SetString(invalid.Corrected)
			changed = true
		}
	}
	return changed
}

// flattenErrors returns the single errors in a tree of joined errors, in order.
func flattenErrors(err error) (errs []error) {
	if joined, ok := err.(interface{ Unwrap() []error }); ok {
		for _, err := range joined.Unwrap() {
			errs = append(errs, flattenErrors(err)...)
		}
	} else if err != nil {
		errs = append(errs, err)
	}
	return errs
}
