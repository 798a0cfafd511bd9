package release

import (
	"cmp"
	"maps"
	"reflect"
	"slices"
	"strings"

	"holon/transport/contract"
	"holon/transport/runtime/encoding/shape"
)

// Module is the part of a module's declaration that this package needs.
type Module struct {
	Name        string
	Contract    contract.Contract
	Subscribers []contract.Subscriber
	// ReplyEraser is the subscriber that erases the stored replies of deleted accounts, or nil. It is not in Subscribers.
	ReplyEraser *contract.Subscriber
	Heritage    Heritage
	// SharedCommits is true if the module declares modules.SharedCommits.
	SharedCommits bool
	Handlers      []Handler
	Flows         []Flow
	Brokers       Brokers
	// Values are those of modules.NeedsValues.
	Values  []contract.ContextValueInfo
	Tenants Tenants
}

// Flow has the functions that return the key of a run, each as the Key of a topic. Input has the flow's name and its type of input.
type Flow struct {
	Input   contract.AnyTopic
	Signals []contract.AnyTopic
}

// Heritage is what a module has inherited from other modules.
type Heritage struct {
	// RenamedFrom is the module's former name. Tables lists the tables that it takes, by the module that had them.
	RenamedFrom string              `json:"renamed_from,omitempty"`
	Tables      map[string][]string `json:"tables,omitempty"`
	// Handlers are recorded with their topics.
	Handlers []Predecessor `json:"-"`
}

// Predecessor says that the subscriber From handled a topic before the subscriber To. To may also be a module with one such subscriber.
type Predecessor struct{ Topic, From, To string }

// Declarations are what one release of a program declares. Their JSON is stored in each database, so only add fields.
type Declarations struct {
	Modules map[string]moduleDeclaration `json:"modules"`
	Topics  map[string]topicDeclaration  `json:"topics"`
	// Conversions has the ConvertFrom methods of each subject.
	Conversions map[string]map[string]shape.ConversionState `json:"conversions,omitempty"`
	details

	// These fields are set only for the running binary. types has the Go type of each subject of shape.History.Removed.
	types   map[string]reflect.Type
	topics  map[string]contract.AnyTopic
	runKeys map[string]map[string]contract.AnyTopic
	// digest is the result of baseDigest, and tells the replicas of two releases apart.
	digest string
}

// details are the declarations that release 0.5 of holon does not record. So an entry that the last release lacks may only be unknown.
type details struct {
	// Functions names the functions of each handler, by topic and subscriber. It lacks a handler with an unnamed function.
	Functions map[string]map[string]string `json:"functions,omitempty"`
	// RunKeys describes the functions of each Flow, by the names of the flow and of the function's topic.
	RunKeys map[string]map[string]keyDeclaration `json:"run_keys,omitempty"`
	// Values has a digest of the type of each needed context value, by module and name.
	Values map[string]map[string]string `json:"values,omitempty"`
}

type moduleDeclaration struct {
	Heritage
	Methods map[string]shape.Call `json:"methods,omitempty"`
	// Majors lists the major versions that have each method.
	Majors map[string][]int `json:"majors,omitempty"`
	// Tenant is the digest of tenants.
	Tenant  string `json:"tenant,omitempty"`
	tenants Tenants
	// sharedCommits is neither stored nor compared, because a release may change it freely.
	sharedCommits bool
	values        []contract.ContextValueInfo
	brokers       Brokers
}

// SharesCommits reports whether a module of the running binary declares modules.SharedCommits.
func (d *Declarations) SharesCommits(module string) bool { return d.Modules[module].sharedCommits }

type topicDeclaration struct {
	Fields shape.Fields `json:"fields"`
	// Key is a digest of the key of a made-up event. It changes with the topic's Key function.
	Key string `json:"key,omitempty"`
	// FlatKey is the Key that the topic would have if its event had no embedded structs. It is empty if it equals Key.
	FlatKey     string   `json:"flat_key,omitempty"`
	Subscribers []string `json:"subscribers,omitempty"`
	Staged      bool     `json:"staged,omitempty"`
	// Predecessors maps a subscriber to the one that it has named as its predecessor.
	Predecessors map[string]string `json:"predecessors,omitempty"`
	// replyErasers names the Module.ReplyEraser of each module that has one for the topic. holon adds these subscribers itself. So they are
	// not stored, and a release that gains or loses one is the same release.
	replyErasers []string
}

// hasOtherKeys reports whether the Key functions of two releases are known to differ.
func (t topicDeclaration) hasOtherKeys(other topicDeclaration) bool {
	if t.Key == "" || other.Key == "" {
		return false
	}
	return t.Key != other.Key && t.flatKey() != other.flatKey()
}

func (t topicDeclaration) flatKey() string { return cmp.Or(t.FlatKey, t.Key) }

// Declare returns the declarations of a program.
func Declare(all []Module) *Declarations {
	d := &Declarations{
		Modules: make(map[string]moduleDeclaration), Topics: make(map[string]topicDeclaration),
		Conversions: make(map[string]map[string]shape.ConversionState),
		types:       make(map[string]reflect.Type), topics: make(map[string]contract.AnyTopic),
	}
	d.RunKeys = make(map[string]map[string]keyDeclaration)
	d.runKeys = make(map[string]map[string]contract.AnyTopic)
	d.Values = make(map[string]map[string]string)
	d.Functions = make(map[string]map[string]string)
	for _, m := range all {
		d.addModule(m)
	}
	for _, m := range all {
		for _, s := range m.Subscribers {
			d.addSubscriber(m, s)
		}
		if m.ReplyEraser != nil {
			d.addReplyEraser(*m.ReplyEraser)
		}
	}
	d.digest = d.baseDigest()
	return d
}

// baseDigest returns a digest of the declarations that every release of holon records, so an upgrade of holon leaves it as it is.
func (d *Declarations) baseDigest() string {
	base := Declarations{Modules: d.Modules, Topics: make(map[string]topicDeclaration), Conversions: d.Conversions}
	for name, topic := range d.Topics {
		topic.FlatKey = ""
		base.Topics[name] = topic
	}
	return shape.Digest(base)
}

func (d *Declarations) addModule(m Module) {
	declared := moduleDeclaration{Heritage: m.Heritage, Methods: shape.CallsOf(m.Contract), Majors: make(map[string][]int)}
	declared.sharedCommits = m.SharedCommits
	declared.brokers = m.Brokers
	declared.values = m.Values
	declared.tenants = m.Tenants
	declared.Tenant = m.Tenants.digest()
	for _, v := range m.Values {
		setEntry(d.Values, m.Name, v.Name, digestOfValue(v))
	}
	for _, version := range m.Contract.Majors() {
		for _, method := range version.Infos() {
			declared.Majors[method.Name] = append(declared.Majors[method.Name], version.Major)
			d.addType(method.Name+" request", shape.CBOR, method.Req)
			d.addType(method.Name+" reply", shape.CBOR, method.Resp)
		}
	}
	d.Modules[m.Name] = declared
	for _, t := range m.Contract.Topics {
		d.addTopic(t)
	}
	for _, f := range m.Flows {
		d.addFlow(f)
	}
}

// digestOfValue returns a digest of the type of a context value.
func digestOfValue(v contract.ContextValueInfo) string {
	return shape.Digest([]any{v.Type.Name(), v.Type.Kind().String(), shape.JSON.FieldsOf(v.Type)})
}

func (d *Declarations) addFlow(f Flow) {
	name := f.Input.Info().Name
	for _, t := range append(slices.Clip(f.Signals), f.Input) {
		setEntry(d.RunKeys, name, t.Info().Name, declareKey(t))
		setEntry(d.runKeys, name, t.Info().Name, t)
	}
}

// isFlow reports whether a topic of the running binary is that of a flow's job.
func (d *Declarations) isFlow(topic string) bool { return d.runKeys[topic] != nil }

func (d *Declarations) addSubscriber(m Module, s contract.Subscriber) {
	for _, t := range s.Topics {
		name := t.Info().Name
		topic := d.addTopic(t)
		topic.Subscribers = append(topic.Subscribers, s.Name)
		slices.Sort(topic.Subscribers)
		topic.Subscribers = slices.Compact(topic.Subscribers)
		for _, p := range m.Heritage.Handlers {
			if p.Topic == name && (p.To == s.Name || p.To == m.Name) {
				topic.Predecessors[s.Name] = p.From
			}
		}
		d.Topics[name] = topic
		if functions := functionNames(m.Handlers, name, s.Name); functions != "" {
			setEntry(d.Functions, name, s.Name, functions)
		}
	}
}

func (d *Declarations) addReplyEraser(s contract.Subscriber) {
	for _, t := range s.Topics {
		topic := d.addTopic(t)
		topic.replyErasers = append(topic.replyErasers, s.Name)
		d.Topics[t.Info().Name] = topic
	}
}

func (d *Declarations) addType(subject string, e shape.Encoding, t reflect.Type) {
	d.types[subject] = t
	if states := e.ConversionsOf(t).States; len(states) > 0 {
		d.Conversions[subject] = states
	}
}

func (d *Declarations) addTopic(t contract.AnyTopic) topicDeclaration {
	info := t.Info()
	if d.topics[info.Name] == nil {
		declared := topicDeclaration{Fields: shape.JSON.FieldsOf(info.Event), Staged: info.Staged, Predecessors: make(map[string]string)}
		declared.Key = eventMaker{}.keyDigest(t)
		if flatKey := (eventMaker{isFlat: true}).keyDigest(t); flatKey != declared.Key {
			declared.FlatKey = flatKey
		}
		d.Topics[info.Name] = declared
		d.topics[info.Name] = t
		d.addType(info.Name, shape.JSON, info.Event)
	}
	return d.Topics[info.Name]
}

// moduleOf returns the module of a method, topic, subscriber or schedule.
func moduleOf(name string) string {
	module, _, _ := strings.Cut(name, ".")
	return module
}

// renaming maps the name that a module has in one release to its name in another.
type renaming map[string]string

// renamingBetween returns the modules that have another name in next than in last. That includes a rename that next goes back on.
func renamingBetween(last, next *Declarations) renaming {
	r := renaming{}
	for from, before := range last.Modules {
		for to, after := range next.Modules {
			isDeclared := after.RenamedFrom == from || before.RenamedFrom == to
			if isDeclared && !next.has(from) && !last.has(to) {
				r[from] = to
			}
		}
	}
	return r
}

func (d *Declarations) has(module string) bool {
	_, ok := d.Modules[module]
	return ok
}

// needsValue reports whether any module needs the context value with the given name, or has it as its tenant.
func (d *Declarations) needsValue(name string) bool {
	needsIt := func(module string) bool {
		return d.Values[module][name] != "" || d.Modules[module].tenants.Value.Name == name
	}
	return slices.ContainsFunc(sortedKeys(d.Modules), needsIt)
}

// takes reports whether any module takes a table from the module giver.
func (d *Declarations) takes(giver, table string) bool {
	return slices.ContainsFunc(sortedKeys(d.Modules), func(name string) bool { return slices.Contains(d.Modules[name].Tables[giver], table) })
}

// apply returns the new name of a module, or of a name that begins with the module.
func (r renaming) apply(name string) string {
	module := moduleOf(name)
	return cmp.Or(r[module], module) + name[len(module):]
}

// followedBy returns the renaming that leads from the old names of both r and next to the new names of next.
func (r renaming) followedBy(next renaming) renaming {
	both := renaming{}
	for from, to := range r {
		both[from] = next.apply(to)
	}
	maps.Copy(both, next)
	return both
}

func renameKeys[V any](r renaming, m map[string]V) map[string]V {
	renamed := make(map[string]V, len(m))
	for key, value := range m {
		renamed[r.apply(key)] = value
	}
	return renamed
}

// setEntry sets m[outer][inner].
func setEntry[V any](m map[string]map[string]V, outer, inner string, value V) {
	if m[outer] == nil {
		m[outer] = make(map[string]V)
	}
	m[outer][inner] = value
}

func sortedKeys[V any](m map[string]V) []string { return slices.Sorted(maps.Keys(m)) }

// without returns the elements of list that others lacks.
func without(list, others []string) []string {
	return slices.DeleteFunc(slices.Clone(list), func(name string) bool { return slices.Contains(others, name) })
}
