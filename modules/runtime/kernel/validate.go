package kernel

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/modules/broker"
	"holon/modules/internal/unchecked"
	"holon/transport/contract"
	"holon/transport/runtime/formats"
	"holon/transport/runtime/tenancy"
)

// validateModules rejects declarations that are invalid or that contradict each other.
func validateModules(all []Module) error {
	seen := make(map[string]bool, len(all))
	for _, m := range all {
		switch {
		case m.Name == "all" || m.Name == string(contract.Node):
			return fmt.Errorf("the module name %q is reserved: choose another name", m.Name)
		case seen[m.Name]:
			return fmt.Errorf("two modules are named %q", m.Name)
		case m.Implementation == nil:
			return fmt.Errorf("module %q has no parts: declare it with modules.New", m.Name)
		case m.Contract.Module != m.Name:
			return fmt.Errorf("module %q declares the contract of module %q", m.Name, m.Contract.Module)
		case m.StopTimeout < 0:
			return fmt.Errorf("module %q: StopTimeout cannot be less than 0", m.Name)
		case m.SharedCommits && !m.hasDatabase():
			return fmt.Errorf("module %q has modules.SharedCommits but no database: add modules.Database, or remove the part", m.Name)
		case hasNilEntry(m):
			return fmt.Errorf("module %q has a nil in a list of methods, topics or grants: leave it out", m.Name)
		case m.Routes != nil && m.Client == nil && hasExternalCallers(m.Contract):
			return fmt.Errorf("module %q has Routes but no client through which they call its methods: add modules.Serve", m.Name)
		case !formats.IsModuleName(m.Name):
			return fmt.Errorf("invalid module name %q: use up to 40 lower-case letters, digits, dashes and underscores, and begin with a letter", m.Name)
		}
		seen[m.Name] = true
		for _, info := range m.Contract.Infos() {
			if owner := info.Module(); owner != m.Name {
				return fmt.Errorf("module %q declares method %q, which belongs to module %q", m.Name, info.Name, owner)
			}
		}
		for _, former := range m.Contract.Former {
			if former.Module != m.Name || former.Major >= m.Contract.Major || len(former.Topics)+len(former.Former) > 0 {
				return fmt.Errorf("module %q: a former contract must belong to the same module, have a lower major than %d, and contain only methods",
					m.Name, m.Contract.Major)
			}
		}
	}
	return cmp.Or(validateHandlers(all), validateGrants(all), validateEvents(all), validateHeritage(all), validateTenants(all),
		validateDirectories(all))
}

// hasNilEntry reports whether one of the lists in a module's declaration contains nil.
func hasNilEntry(m Module) bool {
	topics := slices.Concat(m.Contract.Topics, m.Watches, m.RouteWatches, m.Public, m.Inbound)
	for _, s := range m.Subscribers {
		topics = append(topics, s.Topics...)
	}
	hasNilTopic := slices.ContainsFunc(topics, func(t contract.AnyTopic) bool { return t == nil })
	hasNilMethod := slices.ContainsFunc(m.Contract.Methods, func(method contract.Described) bool { return method == nil })
	hasNilGrant := slices.ContainsFunc(slices.Concat(m.Grants, m.Allows), func(g Grant) bool { return g.Method == nil })
	return hasNilTopic || hasNilMethod || hasNilGrant
}

// hasExternalCallers reports whether a contract has a method for callers outside its own module. A method that only the module's own
// instances may call does not count.
func hasExternalCallers(c contract.Contract) bool {
	return slices.ContainsFunc(c.Infos(), func(i contract.Info) bool {
		return !slices.Equal(i.Callers, []contract.Caller{contract.Caller(c.Module)})
	})
}

// validateGrants validates the permissions to call methods that a program has added with Module.Grant and Module.Allow. It rejects a
// permission that can have no effect, for example because a name is misspelled. It also rejects a caller that has both kinds of
// permission for the same method.
func validateGrants(all []Module) error {
	for _, m := range all {
		if err := cmp.Or(validateAddedCallers(all, m, m.Grants, "grant", "granted"), validateAddedCallers(all, m, m.Allows, "allow", "allowed")); err != nil {
			return err
		}
		if err := validateAllowedMethods(m); err != nil {
			return err
		}
	}
	grants, allows := callersAddedByProgram(all)
	for _, method := range slices.Sorted(maps.Keys(allows)) {
		for _, to := range allows[method] {
			if slices.Contains(grants[method], to) {
				return fmt.Errorf("%s is both allowed and granted to %q: keep Allow to call for the user of the request, or Grant to call as an admin", method, to)
			}
		}
	}
	return nil
}

// validateAllowedMethods rejects an Allow for a method that ignores the user, because even an anonymous request would get an operator's
// rights.
func validateAllowedMethods(m Module) error {
	for _, g := range m.Allows {
		if info := g.Method.Info(); len(g.To) > 0 && unchecked.Is(info, m.Implementation) {
			return fmt.Errorf("%s cannot be allowed to %q, because it does not check the user's rights: use Grant in place of Allow, "+
				"and check the user in that module", info.Name, g.To[0])
		}
	}
	return nil
}

// validateAddedCallers validates a list of extra permissions to call the methods of m. list is m.Grants or m.Allows. verb and participle
// are the words for that kind of permission in error messages.
func validateAddedCallers(all []Module, m Module, list []Grant, verb, participle string) error {
	for _, g := range list {
		info := g.Method.Info()
		if !slices.ContainsFunc(m.Contract.Infos(), func(own contract.Info) bool { return own.Name == info.Name }) {
			return fmt.Errorf("module %q cannot %s %s: the method is not in its contract", m.Name, verb, info.Name)
		}
		for _, to := range g.To {
			if !slices.Contains(Names(all), to) {
				return fmt.Errorf("%s is %s to %q, which is not a module of this program: the modules are %s", info.Name, participle, to, strings.Join(Names(all), ", "))
			}
		}
	}
	return nil
}

// validateEvents rejects contradictions among the topics that the modules publish and receive.
func validateEvents(all []Module) error {
	errs := []error{validateWatches(all)}
	for _, m := range all {
		errs = append(errs, validateBrokerTopics(m))
		for _, t := range m.Contract.Topics {
			if owner := t.Info().Module(); owner != m.Name {
				errs = append(errs, fmt.Errorf("module %q declares topic %q, which belongs to module %q", m.Name, t.Info().Name, owner))
			}
			errs = append(errs, validateNameLength("topic", t.Info().Name))
		}
		for _, s := range m.Subscribers {
			if len(s.Topics) == 0 {
				errs = append(errs, fmt.Errorf("subscriber %q has no topics: give it a modules.On or modules.Job", s.Name))
			}
			errs = append(errs, validateNameLength("subscriber", s.Name))
		}
	}
	return errors.Join(errs...)
}

// validateNameLength rejects a name that would leave no room for the longest key in an index.
func validateNameLength(kind, name string) error {
	if len(name) > tenancy.MaxNameBytes {
		return fmt.Errorf("the name of %s %q has %d bytes: shorten it to %d", kind, name, len(name), tenancy.MaxNameBytes)
	}
	return nil
}

// validateBrokerTopics validates the topics that m sends to brokers (Public) and receives from brokers (Inbound). Each topic must be
// in the module's contract, and in only one of the two lists.
func validateBrokerTopics(m Module) error {
	var errs []error
	inContract := func(field string, topics []contract.AnyTopic) {
		for _, t := range topics {
			if !m.publishes(t) {
				errs = append(errs, fmt.Errorf("module %q has topic %q in %s, and not in the Topics of its contract: list only its own topics there",
					m.Name, t.Info().Name, field))
			}
		}
	}
	inContract("Public", m.Public)
	inContract("Inbound", m.Inbound)
	for _, t := range m.Public {
		if hasTopic(m.Inbound, t.Info().Name) {
			errs = append(errs, fmt.Errorf("module %q has topic %q in both Public and Inbound, so its events could loop forever: remove it from one",
				m.Name, t.Info().Name))
		}
	}
	return errors.Join(errs...)
}

// validateWatches rejects a module that expects broadcasts of a topic which the topic's module does not publish. The topic is accepted
// if its module is not in the program at all, or is a stand-in without topics.
func validateWatches(all []Module) error {
	for _, m := range all {
		for _, t := range slices.Concat(m.Watches, m.RouteWatches) {
			info := t.Info()
			owner, err := findModule(all, info.Module())
			if err == nil && len(owner.Contract.Topics) > 0 && !owner.publishes(t) {
				return fmt.Errorf("module %q watches %q, which module %q does not publish with this type and schema: use the topic of its contract",
					m.Name, info.Name, owner.Name)
			}
		}
	}
	return nil
}

// validateEventComponents checks that a module has the code for the topics and subscribers that it declares.
func validateEventComponents(m Module, c moduleComponents) error {
	if len(m.Contract.Topics) > 0 && len(c.Outboxes) == 0 {
		return fmt.Errorf("module %q has topics but no database to publish them from: %s", m.Name, addDatabase)
	}
	if len(m.Subscribers) > 0 && len(c.Consumers) == 0 {
		return fmt.Errorf("module %q declares subscribers but has no handlers for them: add modules.On or modules.Job", m.Name)
	}
	return nil
}

// validateInlets validates the configuration for receiving messages from brokers and webhooks. It rejects entries that contradict each
// other, or the declaration of the receiving module.
func (p Placement) validateInlets() error {
	var errs []error
	for i, in := range p.Inlets {
		m, err := findModule(p.All, in.Module)
		switch {
		case err != nil:
			errs = append(errs, fmt.Errorf("inlet %q: %w", in.Name, err))
		case slices.ContainsFunc(p.Inlets[:i], func(other broker.Inlet) bool { return other.Name == in.Name }):
			errs = append(errs, fmt.Errorf("two inlets are named %q", in.Name))
		case (in.Source == nil) == (in.Hook == nil):
			errs = append(errs, fmt.Errorf("inlet %q needs either a Source or a Hook", in.Name))
		case len(m.Inbound) == 0:
			errs = append(errs, fmt.Errorf("inlet %q feeds module %q, which has no topics in Inbound", in.Name, m.Name))
		default:
			for _, topic := range append(slices.Sorted(maps.Values(in.Types)), in.Topic) {
				if topic != "" && !hasTopic(m.Inbound, topic) {
					errs = append(errs, fmt.Errorf("inlet %q feeds %q: add that topic to Inbound of module %q", in.Name, topic, m.Name))
				}
			}
		}
	}
	return errors.Join(errs...)
}

// validateOutlets validates the configuration for sending events to brokers and webhooks. Each entry must be complete and have a
// valid, unique name. It may list only topics that are public.
func validateOutlets(p Placement) error {
	var errs []error
	seen := make(map[string]bool)
	for i, s := range p.OutletSubscribers() {
		o := p.Outlets[i]
		switch {
		case !formats.IsModuleName(o.Name):
			errs = append(errs, fmt.Errorf("invalid outlet name %q: use up to 40 lower-case letters, digits, dashes and underscores, and begin with a letter", o.Name))
		case seen[o.Name]:
			errs = append(errs, fmt.Errorf("two outlets are named %q", o.Name))
		case slices.Contains(Names(p.All), s.Module()):
			errs = append(errs, fmt.Errorf("outlet %q would be mistaken for a subscriber of module %q: a program with a module of that name cannot have outlets",
				o.Name, s.Module()))
		case o.Target == nil:
			errs = append(errs, fmt.Errorf("outlet %q has no target", o.Name))
		case len(o.Topics) == 0:
			errs = append(errs, fmt.Errorf("outlet %q has no topics", o.Name))
		}
		seen[o.Name] = true
		for _, topic := range o.Topics {
			if !hasTopic(s.Topics, topic) {
				errs = append(errs, fmt.Errorf("outlet %q has topic %q, which is not public: add it to modules.Public, or remove it from the outlet", o.Name, topic))
			}
		}
	}
	return errors.Join(errs...)
}
