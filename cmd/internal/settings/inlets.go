package settings

import (
	"cmp"
	"errors"
	"slices"
	"strings"

	"holon/configs"
	"holon/modules"
	"holon/modules/broker"
	"holon/transport/contract"
)

// inletSettings are the settings that inlets of all kinds have.
type inletSettings struct {
	Topic string   `yaml:"topic" like:"topics,to" help:"inbound topic for messages whose type is not listed in types; empty parks those messages"`
	Types []string `yaml:"types" help:"inbound topic for each CloudEvents type; a comma or YAML list of TYPE=TOPIC; TYPE=ignore acknowledges a message and drops it"`

	all []modules.Module
}

// ignore stands in place of a topic.
const ignore = "ignore"

// cutType splits an item of the setting types. A type may have an equals sign, and a topic cannot.
func cutType(item string) (eventType, topic string, ok bool) {
	at := strings.LastIndexByte(item, '=')
	if at < 0 {
		return "", "", false
	}
	eventType, topic = strings.TrimSpace(item[:at]), strings.TrimSpace(item[at+1:])
	return eventType, topic, eventType != "" && topic != ""
}

// Validate implements the method that package configs calls.
func (in *inletSettings) Validate() error {
	var errs []error
	var first string // the first valid topic decides the module
	check := func(key, topic string) {
		switch err := inbound.check(in.all, key, topic); {
		case err != nil:
			errs = append(errs, err)
		case !in.hasSubscriber(topic):
			errs = append(errs, configs.Invalid(key, "names the topic %s, which has no subscriber, so its messages would have no effect  "+
				"(add one to the field Subscribers of a modules.Module)", topic))
		case first != "" && moduleOf(first) != moduleOf(topic):
			errs = append(errs, configs.Invalid(key, "names the topic %s, but the inlet also has %s of another module  (make an inlet for each module)", topic, first))
		default:
			first = cmp.Or(first, topic)
		}
	}
	if in.Topic != "" {
		check("topic", in.Topic)
	}
	seen := map[string]bool{}
	for i, item := range in.Types {
		eventType, topic, ok := cutType(item)
		switch key := configs.Item("types", i); {
		case !ok:
			errs = append(errs, configs.Invalid(key, "must be TYPE=TOPIC or TYPE=%s, such as com.bank.refund=payment.refunded, not %s", ignore, quote(item)))
		case strings.Contains(eventType, "*"):
			errs = append(errs, configs.Invalid(key, "must name one type, not the pattern %s  (the setting topic takes all other types)", quote(eventType)))
		case seen[eventType]:
			errs = append(errs, configs.Invalid(key, "names the type %s a second time", quote(eventType)))
		case topic != ignore:
			check(key, topic)
		}
		seen[eventType] = true
	}
	if first == "" && len(errs) == 0 {
		return configs.Invalid("topic", "must be set, unless types names a topic  (%s)", inbound.choices(in.all))
	}
	return errors.Join(errs...)
}

func (in *inletSettings) hasSubscriber(topic string) bool {
	for _, m := range in.all {
		for _, s := range m.Subscribers {
			if slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return t.Info().Name == topic }) {
				return true
			}
		}
	}
	return false
}

// inlet returns the inlet without its Source or Hook.
func (in *inletSettings) inlet(name, kind string) broker.Inlet {
	out := broker.Inlet{Name: name, Module: moduleOf(in.Topic), Topic: in.Topic, Types: map[string]string{}, Kind: kind}
	for _, item := range in.Types {
		eventType, topic, _ := cutType(item)
		if topic == ignore {
			topic = ""
		}
		out.Types[eventType], out.Module = topic, cmp.Or(out.Module, moduleOf(topic))
	}
	return out
}
