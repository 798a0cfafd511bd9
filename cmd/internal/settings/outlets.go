package settings

import (
	"errors"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"holon/configs"
	"holon/modules"
	"holon/modules/broker"
)

// outletSettings are the settings that outlets of all kinds have.
type outletSettings struct {
	Topics     []string `yaml:"topics" like:"topic,events" help:"public topics to send; a comma or YAML list; \"*\" means all, and order.* means all of the module order"`
	Source     string   `yaml:"source" help:"prefix of each event's CloudEvents source, as a URI reference; the module's name is appended, as in holon/order"`
	MaxBacklog int      `yaml:"max_backlog" help:"maximum number of undelivered events that each module keeps for this outlet; beyond it the oldest are dropped; 1000 or more"`

	all []modules.Module
}

func newOutletSettings(all []modules.Module) *outletSettings {
	return &outletSettings{Source: "holon", MaxBacklog: 1_000_000, all: all}
}

const minBacklog = 1000

// Validate implements the method that package configs calls.
func (o *outletSettings) Validate() error {
	errs := []error{checkSource(o.Source)}
	if slices.Contains(modules.Names(o.all), "outlet") {
		errs = append(errs, errors.New(`the program has a module named "outlet", and outlets are the subscribers outlet.NAME: rename the module`))
	}
	if len(o.Topics) == 0 {
		errs = append(errs, configs.Invalid("topics", `must name at least one topic, or "*" for all  (%s)`, public.choices(o.all)))
	}
	for i, pattern := range o.Topics {
		errs = append(errs, o.checkPattern(configs.Item("topics", i), pattern))
	}
	if o.MaxBacklog < minBacklog {
		errs = append(errs, configs.Invalid("max_backlog", "must be %d or more, not %d", minBacklog, o.MaxBacklog))
	}
	return errors.Join(errs...)
}

func (o *outletSettings) checkPattern(key, pattern string) error {
	module, ofModule := strings.CutSuffix(pattern, ".*")
	switch {
	case len(o.matching(pattern)) > 0:
		return nil
	case !strings.Contains(pattern, "*"):
		return public.check(o.all, key, pattern)
	case ofModule && slices.Contains(modules.Names(o.all), module):
		return configs.Invalid(key, "is %s, but that module has no public topic  (%s)", quote(pattern), public.declare("one", module))
	case pattern == "*" || ofModule && !strings.Contains(module, "*"):
		return configs.Invalid(key, "is %s, which matches no topic  (%s)", quote(pattern), public.choices(o.all))
	}
	return configs.Invalid(key, `must be a topic, "*" for all public topics, or MODULE.* for those of one module, not %s`, quote(pattern))
}

// matching returns the public topics that an item of the setting topics stands for.
func (o *outletSettings) matching(pattern string) []string {
	return slices.DeleteFunc(public.names(o.all), func(topic string) bool {
		return pattern != topic && pattern != "*" && pattern != moduleOf(topic)+".*"
	})
}

// sourceText has the characters of RFC 3986, without those that begin a query or a fragment: the module's name is appended as a path.
var sourceText = regexp.MustCompile(`^([A-Za-z0-9._~:/@!$&'()*+,;=\[\]-]|%[0-9A-Fa-f]{2}){1,200}$`)

func checkSource(source string) error {
	if u, err := url.Parse(source); err == nil && u.User == nil && sourceText.MatchString(strings.TrimRight(source, "/")) {
		return nil
	}
	return configs.Invalid("source", "must be a URI reference of up to 200 characters without user, query and fragment, "+
		"such as shop or https://shop.example.com, not %s", quote(source))
}

func (o *outletSettings) outlet(name string, kind configs.Section) broker.Outlet {
	var topics []string
	for _, pattern := range o.Topics {
		topics = append(topics, o.matching(pattern)...)
	}
	slices.Sort(topics)
	return broker.Outlet{
		Name: name, Topics: slices.Compact(topics), Source: strings.TrimRight(o.Source, "/"), MaxBacklog: o.MaxBacklog,
		Kind: kind.Key, Target: kind.Into.(broker.Target),
	}
}
