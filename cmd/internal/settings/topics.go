package settings

import (
	"fmt"
	"slices"
	"strings"

	"holon/configs"
	"holon/modules"
	"holon/transport/contract"
)

// topicList is a field of a module that lists topics.
type topicList struct {
	// field is its name in modules.Module, and adjective describes its topics.
	field, adjective string
	of               func(modules.Module) []contract.AnyTopic
}

var (
	declared = topicList{of: func(m modules.Module) []contract.AnyTopic { return m.Contract.Topics }}
	public   = topicList{"Public", "public", func(m modules.Module) []contract.AnyTopic { return m.Public }}
	inbound  = topicList{"Inbound", "inbound", func(m modules.Module) []contract.AnyTopic { return m.Inbound }}
)

// names returns the list's topics of all modules, sorted.
func (l topicList) names(all []modules.Module) []string {
	var names []string
	for _, m := range all {
		for _, t := range l.of(m) {
			names = append(names, t.Info().Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// check returns an error for the setting key unless the topic is in the list.
func (l topicList) check(all []modules.Module, key, topic string) error {
	names := l.names(all)
	switch {
	case slices.Contains(names, topic):
		return nil
	case slices.Contains(declared.names(all), topic):
		return configs.Invalid(key, "names the topic %s, which is not %s  (%s)", topic, l.adjective, l.declare("it", moduleOf(topic)))
	}
	if meant := configs.Nearest(topic, names); meant != "" {
		return configs.Invalid(key, "names an unknown topic %s  (did you mean %q?)", quote(topic), meant)
	}
	return configs.Invalid(key, "names an unknown topic %s  (%s)", quote(topic), l.choices(all))
}

func (l topicList) declare(what, module string) string {
	return fmt.Sprintf("add %s to the field %s of module %s's modules.Module", what, l.field, module)
}

// choices is the hint that lists the topics.
func (l topicList) choices(all []modules.Module) string {
	if names := l.names(all); len(names) > 0 {
		return l.adjective + " topics: " + strings.Join(names, ", ")
	}
	return fmt.Sprintf("the program has no %s topic: add one to the field %s of its modules.Module", l.adjective, l.field)
}

// quote repeats the beginning of what the user wrote, without secrets.
func quote(text string) string { return fmt.Sprintf("%.80q", configs.HideSecrets(text)) }

func moduleOf(topic string) string {
	module, _, _ := strings.Cut(topic, ".")
	return module
}
