package admin

import (
	"slices"

	"holon/modules/runtime/kernel"
	"holon/transport/contract"
)

// Dependency says that one module calls another, or sends events to it, according to the program's declarations.
type Dependency struct {
	// Kind is EdgeCall or EdgeEvent.
	Kind string `json:"kind"`
	From string `json:"from"`
	To   string `json:"to"`
	// Subscriber names the subscriber that receives the events. It is empty for calls, and for events that a module only watches.
	Subscriber string `json:"subscriber,omitempty"`
}

// DeclaredDependencies returns each pair of modules that exchange calls or events. The result can contain duplicates, modules that the
// program lacks, and modules that depend on themselves.
func DeclaredDependencies(all []kernel.Module) (out []Dependency) {
	gateway := string(contract.Gateway)
	owners := make(map[string]string)
	for _, m := range all {
		for _, topic := range m.Contract.Topics {
			owners[topic.Info().Name] = m.Name
		}
	}
	addEvents := func(module, subscriber string, topics []contract.AnyTopic) {
		for _, topic := range topics {
			out = append(out, Dependency{Kind: EdgeEvent, From: owners[topic.Info().Name], To: module, Subscriber: subscriber})
		}
	}
	for _, m := range all {
		if m.Routes != nil || m.HTTP != nil {
			out = append(out, Dependency{Kind: EdgeCall, From: gateway, To: m.Name})
		}
		for _, called := range slices.Concat(m.Needs, m.Uses) {
			out = append(out, Dependency{Kind: EdgeCall, From: m.Name, To: called})
		}
		for _, s := range m.Subscribers {
			addEvents(m.Name, s.Name, s.Topics)
		}
		addEvents(m.Name, "", m.Watches)
		if m.Routes != nil {
			addEvents(gateway, "", m.RouteWatches)
		}
	}
	return out
}
