package settings

import (
	"errors"
	"fmt"
	"log/slog"
	"regexp"
	"slices"
	"strings"

	"holon/cmd/internal/program"
	"holon/configs/runtime/loader"
	"holon/configs/runtime/redact"
	"holon/modules/broker"
	"holon/modules/runtime/messaging/outlets"
)

// These top-level keys configure message brokers. An outlet sends events to a broker, and an inlet receives events from a broker.
const (
	outletsKey = "outlets"
	inletsKey  = "inlets"
)

// builtInKinds are the kinds of message brokers that come with holon. If the user configures a kind that the program does not include,
// the error explains how to add it.
var builtInKinds = []string{"eventbridge", "kafka", "rabbitmq", "webhook"}

// Brokers holds the configured connections to message brokers, sorted by name. Outlets send events, and Inlets receive them.
type Brokers struct {
	Outlets []outlets.Destination
	Inlets  []broker.Inlet
}

// configSections returns the parts of the configuration for sending events to brokers ("outlets") and receiving events from them
// ("inlets"). loader.Load later writes their values into b. The map absent holds an error hint for each kind of broker that the
// program does not include.
func (b *Brokers) configSections(p program.Program) (sections []loader.Section, absent map[string]string, err error) {
	if err := validateBrokerKinds(p); err != nil {
		return nil, nil, err
	}
	outlets := &loader.Named{
		Help: "outlets send public topics to a broker or a webhook", Kinds: map[string]func() any{},
		Common: func() any { return &brokerSendSettings{Source: "holon", MaxBacklog: 1_000_000, modules: p.Modules} },
		Add: func(name string, common any, kind loader.Section) {
			b.Outlets = append(b.Outlets, common.(*brokerSendSettings).toDestination(name, kind))
		},
	}
	inlets := &loader.Named{
		Help: "inlets publish the messages of a broker or a webhook as events of a module", Kinds: map[string]func() any{},
		Common: func() any { return &brokerReceiveSettings{modules: p.Modules} },
		Add: func(name string, common any, kind loader.Section) {
			in := common.(*brokerReceiveSettings).toBrokerInlet(name, kind.Key)
			// The kind is either a Hook (a webhook) or a Source (a broker). No type can be both, because their Open methods differ.
			in.Hook, _ = kind.Into.(broker.Hook)
			in.Source, _ = kind.Into.(broker.Source)
			b.Inlets = append(b.Inlets, in)
		},
	}
	absent = map[string]string{}
	for _, name := range builtInKinds {
		hint := fmt.Sprintf("add %s.Kind() of package holon/modules/broker/%s to Brokers of its cmd.Program", name, name)
		absent[outletsKey+"[]."+name], absent[inletsKey+"[]."+name] = hint, hint
	}
	for _, k := range p.Brokers {
		absent[outletsKey+"[]."+k.Name], absent[inletsKey+"[]."+k.Name] = k.Name+" can only be used in inlets", k.Name+" can only be used in outlets"
		if k.Target != nil {
			outlets.Kinds[k.Name] = func() any { return k.Target() }
		}
		switch {
		case k.Source != nil:
			inlets.Kinds[k.Name] = func() any { return k.Source() }
		case k.Hook != nil:
			inlets.Kinds[k.Name] = func() any { return k.Hook() }
		}
	}
	add := func(key string, named *loader.Named) {
		for kind := range named.Kinds {
			delete(absent, key+"[]."+kind)
		}
		if len(named.Kinds) > 0 {
			sections = append(sections, loader.Section{Key: key, Into: named})
		} else if !p.HasModule(key) {
			absent[key] = "add a kind of broker for " + key + " to its cmd.Program, such as Brokers: []broker.Kind{kafka.Kind()}"
		}
	}
	add(outletsKey, outlets)
	add(inletsKey, inlets)
	return sections, absent, nil
}

// missingGatewayWarnings returns a warning for each configured incoming webhook, if the program has no gateway to receive it. This is
// not an error, because another program in the cluster may have the gateway.
func (b *Brokers) missingGatewayWarnings(p program.Program) (warnings []string) {
	for _, in := range b.Inlets {
		if in.Hook != nil && !p.HasModule("gateway") {
			warnings = append(warnings, "inlet "+in.Name+" gets its messages through the gateway, and this program has none: add gatewayfx.Module()")
		}
	}
	return warnings
}

var kindNamePattern = regexp.MustCompile(`^[a-z][a-z0-9_]{0,39}$`)

// validateBrokerKinds checks that the kinds of message brokers in p.Brokers are well formed and have unique names. An error is a bug in the
// program.
func validateBrokerKinds(p program.Program) error {
	var errs []error
	for i, k := range p.Brokers {
		switch {
		case !kindNamePattern.MatchString(k.Name):
			errs = append(errs, fmt.Errorf("the name of a broker.Kind is up to 40 lower-case letters, digits and underscores, and begins with a letter, not %q", k.Name))
		case slices.ContainsFunc(p.Brokers[:i], func(other broker.Kind) bool { return other.Name == k.Name }):
			errs = append(errs, fmt.Errorf("two kinds in Program.Brokers are named %q: remove or rename one", k.Name))
		case k.Source != nil && k.Hook != nil:
			errs = append(errs, fmt.Errorf("the broker.Kind %q has both Source and Hook: make two kinds of it", k.Name))
		case k.Target == nil && k.Source == nil && k.Hook == nil:
			errs = append(errs, fmt.Errorf("the broker.Kind %q has none of Target, Source and Hook: set at least one", k.Name))
		}
	}
	for _, m := range p.Modules {
		if len(p.Brokers) > 0 && m.Settings != nil && (m.Name == outletsKey || m.Name == inletsKey) {
			errs = append(errs, fmt.Errorf("a program with Brokers has the setting %s, so module %q cannot have Settings: rename the module", m.Name, m.Name))
		}
	}
	return errors.Join(errs...)
}

// ValidateBrokerCredentials checks the secrets and certificates for the message brokers that this node's modules use. It does not use
// the network.
func ValidateBrokerCredentials(s *Settings) error {
	if len(s.Outlets)+len(s.Inlets) == 0 {
		return nil
	}
	roots, err := LoadRootCAs(s)
	if err != nil {
		return err
	}
	env := func(name string) broker.Env {
		return broker.Env{Name: name, Program: s.Program.Name, Node: s.Config.Name, Log: slog.New(slog.DiscardHandler), Roots: roots}
	}
	var errs []error
	for _, o := range s.Outlets {
		if !slices.ContainsFunc(o.Topics, func(topic string) bool { return s.RunsModule(moduleOfTopic(topic)) }) {
			continue
		}
		sender, err := o.Target.Open(env(o.Name))
		if err == nil {
			err = sender.Close()
		}
		errs = append(errs, s.brokerConfigError(outletsKey+"."+o.Name+"."+o.Kind, err))
	}
	for _, in := range s.Inlets {
		switch {
		case !s.RunsModule(in.Module):
			continue
		case in.Hook != nil:
			_, err = in.Hook.Open(env(in.Name))
		default:
			_, err = in.Source.Open(env(in.Name))
		}
		errs = append(errs, s.brokerConfigError(inletsKey+"."+in.Name+"."+in.Kind, err))
	}
	return errors.Join(errs...)
}

// brokerConfigError turns a failure to open a message broker into an error that points to the faulty configuration. The argument group
// is the key of the broker's settings. If the text of err begins with the name of one such setting, the result points to that setting.
func (s *Settings) brokerConfigError(group string, err error) error {
	if err == nil {
		return nil
	}
	text := redact.Secrets(err.Error())
	e := &loader.Error{Origin: s.Origin(group), Key: group, Message: group + ": " + text, Next: "holon config show --source"}
	if end := strings.IndexAny(text, ": "); end > 0 {
		if key := group + "." + text[:end]; s.Origin(key).Layer != loader.FromDefault {
			e.Origin, e.Key, e.Message = s.Origin(key), key, group+"."+text
		}
	}
	return e
}
