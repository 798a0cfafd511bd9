package settings

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"holon/configs"
	"holon/configs/runtime/loader"
	"holon/configs/runtime/redact"
	"holon/configs/runtime/settingtext"
	"holon/modules/broker"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/messaging/outlets"
	"holon/transport/contract"
)

// brokerSendSettings configures an outlet, which sends events to a message broker or webhook. These settings apply to every kind of
// broker.
type brokerSendSettings struct {
	Topics     []string `yaml:"topics" like:"topic,events" help:"public topics to send; a comma or YAML list; \"*\" means all, and order.* means all of the module order"`
	Source     string   `yaml:"source" help:"prefix of each event's CloudEvents source, as a URI reference; the module's name is appended, as in holon/order"`
	MaxBacklog int      `yaml:"max_backlog" help:"number of a module's undelivered events above which this outlet is reported as a problem; they keep waiting; 1000 or more"`

	modules []kernel.Module
}

const minBacklog = 1000

// Validate checks the topics to send, the CloudEvents source and the backlog limit. loader.Load calls it.
func (o *brokerSendSettings) Validate() error {
	errs := []error{validateCloudEventsSource(o.Source)}
	if slices.Contains(kernel.Names(o.modules), "outlet") {
		errs = append(errs, errors.New(`the program has a module named "outlet", and outlets are the subscribers outlet.NAME: rename the module`))
	}
	if len(o.Topics) == 0 {
		errs = append(errs, configs.Invalid("topics", `must name at least one topic, or "*" for all  (%s)`, publicTopics.validTopicsHint(o.modules)))
	}
	for i, pattern := range o.Topics {
		errs = append(errs, o.validateTopicPattern(configs.Item("topics", i), pattern))
	}
	if o.MaxBacklog < minBacklog {
		errs = append(errs, configs.Invalid("max_backlog", "must be %d or more, not %d", minBacklog, o.MaxBacklog))
	}
	return errors.Join(errs...)
}

// validateTopicPattern checks that a pattern such as "order.*" matches at least one topic that a module has declared public.
func (o *brokerSendSettings) validateTopicPattern(key, pattern string) error {
	module, ofModule := strings.CutSuffix(pattern, ".*")
	switch {
	case len(o.matchingTopics(pattern)) > 0:
		return nil
	case !strings.Contains(pattern, "*"):
		return publicTopics.validateTopic(o.modules, key, pattern)
	case ofModule && slices.Contains(kernel.Names(o.modules), module):
		return configs.Invalid(key, "is %s, but that module has no public topic  (%s)", quoteUserInput(pattern), publicTopics.howToDeclareTopic("one", module))
	case pattern == "*" || ofModule && !strings.Contains(module, "*"):
		return configs.Invalid(key, "is %s, which matches no topic  (%s)", quoteUserInput(pattern), publicTopics.validTopicsHint(o.modules))
	}
	return configs.Invalid(key, `must be a topic, "*" for all public topics, or MODULE.* for those of one module, not %s`, quoteUserInput(pattern))
}

// matchingTopics returns the public topics that match a pattern: a topic's name, MODULE.* or *.
func (o *brokerSendSettings) matchingTopics(pattern string) []string {
	return slices.DeleteFunc(publicTopics.topicNames(o.modules), func(topic string) bool {
		return pattern != topic && pattern != "*" && pattern != moduleOfTopic(topic)+".*"
	})
}

// sourcePattern matches a valid prefix for the CloudEvents attribute "source". It allows the characters of RFC 3986 except ? and #,
// because the module's name is appended as a path.
var sourcePattern = regexp.MustCompile(`^([A-Za-z0-9._~:/@!$&'()*+,;=\[\]-]|%[0-9A-Fa-f]{2}){1,200}$`)

func validateCloudEventsSource(source string) error {
	if u, err := url.Parse(source); err == nil && u.User == nil && sourcePattern.MatchString(strings.TrimRight(source, "/")) {
		return nil
	}
	return configs.Invalid("source", "must be a URI reference of up to 200 characters without user, query and fragment, "+
		"such as shop or https://shop.example.com, not %s", quoteUserInput(source))
}

// toDestination converts the validated settings to a outlets.Destination, which describes the events to send to one broker.
func (o *brokerSendSettings) toDestination(name string, kind loader.Section) outlets.Destination {
	var topics []string
	for _, pattern := range o.Topics {
		topics = append(topics, o.matchingTopics(pattern)...)
	}
	slices.Sort(topics)
	return outlets.Destination{
		Name: name, Topics: slices.Compact(topics), Source: strings.TrimRight(o.Source, "/"), MaxBacklog: o.MaxBacklog,
		Kind: kind.Key, Target: kind.Into.(broker.Target),
	}
}

// brokerReceiveSettings configures an inlet, which publishes the messages of a broker or webhook as events. These settings apply to
// every kind of broker.
type brokerReceiveSettings struct {
	Topic string   `yaml:"topic" like:"topics,to" help:"inbound topic for messages whose type is not listed in types; empty parks those messages, and ignore drops them"`
	Types []string `yaml:"types" help:"inbound topic for each CloudEvents type; a comma or YAML list of TYPE=TOPIC; TYPE=ignore acknowledges a message and drops it"`

	Adapters []string      `yaml:"adapters" like:"adapter,adapt" help:"functions that rewrite each message, in this order; schema-registry, connect, tombstones, debezium, or a name from modules.InboundAdapter"`
	IDHeader string        `yaml:"id_header" help:"header that holds a message's id, such as id for Debezium's outbox or _watermill_message_uuid; empty uses the broker's id"`
	MaxBytes configs.Bytes `yaml:"max_bytes" like:"max_body" help:"maximum size of a message's data, up to 3MiB; 0 means 256KiB, or 3MiB for GitHub; a webhook refuses a larger message, and any other inlet parks it"`

	modules []kernel.Module
}

// maxInletBytes is the highest value of an inlet's max_bytes. An event and its attributes must fit into one call between nodes.
const maxInletBytes = 3 * configs.MiB

// ignoreTopic is a special topic name for dropping a broker's incoming messages. The entry TYPE=ignore in the setting "types" drops
// all messages of that type. As the setting "topic", it drops all other types.
const ignoreTopic = "ignore"

// parseTypeTopicPair splits TYPE=TOPIC at the last equals sign, because a type may contain one and a topic cannot.
func parseTypeTopicPair(item string) (eventType, topic string, ok bool) {
	at := strings.LastIndexByte(item, '=')
	if at < 0 {
		return "", "", false
	}
	eventType, topic = strings.TrimSpace(item[:at]), strings.TrimSpace(item[at+1:])
	return eventType, topic, eventType != "" && topic != ""
}

// Validate checks the topics on which a broker's incoming messages are published. Each topic must be listed in the Inbound field of
// its module, and must have a subscriber. All topics must belong to the same module. loader.Load calls Validate.
func (in *brokerReceiveSettings) Validate() error {
	var errs []error
	var first string // the first valid topic decides the module
	check := func(key, topic string) {
		switch err := inboundTopics.validateTopic(in.modules, key, topic); {
		case err != nil:
			errs = append(errs, err)
		case !in.hasSubscriber(topic):
			errs = append(errs, configs.Invalid(key, "names the topic %s, which has no subscriber, so its messages would have no effect  "+
				"(give a module the part modules.On or modules.Job for it)", topic))
		case first != "" && moduleOfTopic(first) != moduleOfTopic(topic):
			errs = append(errs, configs.Invalid(key, "names the topic %s, but the inlet also has %s of another module  (make an inlet for each module)", topic, first))
		default:
			first = cmp.Or(first, topic)
		}
	}
	if in.Topic != "" && in.Topic != ignoreTopic {
		check("topic", in.Topic)
	}
	seen := map[string]bool{}
	for i, item := range in.Types {
		eventType, topic, ok := parseTypeTopicPair(item)
		switch key := configs.Item("types", i); {
		case !ok:
			errs = append(errs, configs.Invalid(key, "must be TYPE=TOPIC or TYPE=%s, such as com.bank.refund=payment.refunded, not %s", ignoreTopic, quoteUserInput(item)))
		case strings.Contains(eventType, "*"):
			errs = append(errs, configs.Invalid(key, "must name one type, not the pattern %s  (the setting topic takes all other types, and topic: ignore drops them)", quoteUserInput(eventType)))
		case seen[eventType]:
			errs = append(errs, configs.Invalid(key, "names the type %s a second time", quoteUserInput(eventType)))
		case topic != ignoreTopic:
			check(key, topic)
		}
		seen[eventType] = true
	}
	if first == "" && len(errs) == 0 {
		return configs.Invalid("topic", "must be set, unless types names a topic  (%s)", inboundTopics.validTopicsHint(in.modules))
	}
	errs = append(errs, configs.Between("max_bytes", cmp.Or(in.MaxBytes, configs.KiB), configs.KiB, maxInletBytes))
	adapters := in.adaptersOfModule(moduleOfTopic(first))
	for i, name := range in.Adapters {
		if first != "" {
			errs = append(errs, configs.OneOf(configs.Item("adapters", i), name, slices.Sorted(maps.Keys(adapters))...))
		}
	}
	return errors.Join(errs...)
}

// adaptersOfModule returns the adapters that a module's inlets can use, by name. The module's own adapter replaces a built-in one of the
// same name.
func (in *brokerReceiveSettings) adaptersOfModule(module string) map[string]broker.Adapter {
	adapters := broker.BuiltInAdapters()
	for _, m := range in.modules {
		if m.Name == module {
			maps.Copy(adapters, m.InboundAdapters)
		}
	}
	return adapters
}

func (in *brokerReceiveSettings) hasSubscriber(topic string) bool {
	for _, m := range in.modules {
		for _, s := range m.Subscribers {
			if slices.ContainsFunc(s.Topics, func(t contract.AnyTopic) bool { return t.Info().Name == topic }) {
				return true
			}
		}
	}
	return false
}

// toBrokerInlet converts the validated settings to a broker.Inlet, which describes the messages to receive from one broker. The caller sets
// the field Source or Hook.
func (in *brokerReceiveSettings) toBrokerInlet(name, kind string) broker.Inlet {
	out := broker.Inlet{
		Name: name, Module: moduleOfTopic(in.Topic), Topic: in.Topic, Types: map[string]string{}, Kind: kind,
		IDHeader: in.IDHeader, MaxBytes: int(in.MaxBytes),
	}
	if in.Topic == ignoreTopic {
		out.Module = ""
		out.Topic = ""
		out.Types["*"] = ""
	}
	for _, item := range in.Types {
		eventType, topic, _ := parseTypeTopicPair(item)
		if topic == ignoreTopic {
			topic = ""
		}
		out.Types[eventType] = topic
		out.Module = cmp.Or(out.Module, moduleOfTopic(topic))
	}
	for _, adapter := range in.Adapters {
		out.Adapters = append(out.Adapters, in.adaptersOfModule(out.Module)[adapter])
	}
	return out
}

// topicCategory selects one category of the modules' topics, such as the public topics, and validates topic names against it.
type topicCategory struct {
	// field names the field of kernel.Module that lists this category's topics, such as "Public". adjective is the category's name in
	// error messages, such as "public".
	field, adjective string
	topics           func(kernel.Module) []contract.AnyTopic
}

var (
	declaredTopics = topicCategory{topics: func(m kernel.Module) []contract.AnyTopic { return m.Contract.Topics }}
	publicTopics   = topicCategory{"Public", "public", func(m kernel.Module) []contract.AnyTopic { return m.Public }}
	inboundTopics  = topicCategory{"Inbound", "inbound", func(m kernel.Module) []contract.AnyTopic { return m.Inbound }}
)

// topicNames returns the sorted names of the topics of this category, from all modules.
func (l topicCategory) topicNames(all []kernel.Module) []string {
	var names []string
	for _, m := range all {
		for _, t := range l.topics(m) {
			names = append(names, t.Info().Name)
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// validateTopic returns an error unless a module declares the topic in this category, such as public. The error names the setting key.
func (l topicCategory) validateTopic(all []kernel.Module, key, topic string) error {
	names := l.topicNames(all)
	switch {
	case slices.Contains(names, topic):
		return nil
	case slices.Contains(declaredTopics.topicNames(all), topic):
		return configs.Invalid(key, "names the topic %s, which is not %s  (%s)", topic, l.adjective, l.howToDeclareTopic("it", moduleOfTopic(topic)))
	}
	if meant := settingtext.Nearest(topic, names); meant != "" {
		return configs.Invalid(key, "names an unknown topic %s  (did you mean %q?)", quoteUserInput(topic), meant)
	}
	return configs.Invalid(key, "names an unknown topic %s  (%s)", quoteUserInput(topic), l.validTopicsHint(all))
}

// howToDeclareTopic returns advice to declare a topic in a module, such as "add it to modules.Public of module order".
func (l topicCategory) howToDeclareTopic(topicText, module string) string {
	return fmt.Sprintf("add %s to modules.%s of module %s", topicText, l.field, module)
}

// validTopicsHint returns the hint that lists the valid topics.
func (l topicCategory) validTopicsHint(all []kernel.Module) string {
	if names := l.topicNames(all); len(names) > 0 {
		return l.adjective + " topics: " + strings.Join(names, ", ")
	}
	return fmt.Sprintf("the program has no %s topic: add one with modules.%s", l.adjective, l.field)
}

// quoteUserInput formats the user's input for a message: quoted, shortened and without secrets.
func quoteUserInput(text string) string { return fmt.Sprintf("%.80q", redact.Secrets(text)) }

func moduleOfTopic(topic string) string {
	module, _, _ := strings.Cut(topic, ".")
	return module
}
