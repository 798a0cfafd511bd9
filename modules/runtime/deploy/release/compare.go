package release

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"holon/modules/runtime/work/flow"
	"holon/transport/runtime/encoding/shape"
)

// Compare returns the changes from last to next, other than additions. next must be a result of [Declare].
func Compare(last, next *Declarations) []Finding { return compareWithMoves(last, next, nil) }

// compareWithMoves is like Compare, and also knows that the subscribers in each of moves have the same handler.
func compareWithMoves(last, next *Declarations, moves []move) []Finding {
	c := comparison{last: last, next: next, moves: moves, renamed: renamingBetween(last, next)}
	c.lastConversions = renameKeys(c.renamed, last.Conversions)
	for _, name := range sortedKeys(last.Modules) {
		c.compareModule(name, last.Modules[name])
	}
	for _, name := range sortedKeys(last.Topics) {
		c.compareTopic(name)
	}
	return c.findings
}

// stagesEvents reports whether any topic of a module has contract.Topic.Staged.
func stagesEvents(d *Declarations, module string) bool {
	return slices.ContainsFunc(sortedKeys(d.Topics), func(topic string) bool { return moduleOf(topic) == module && d.Topics[topic].Staged })
}

// comparison collects the findings of [Compare].
type comparison struct {
	last, next *Declarations
	moves      []move
	renamed    renaming
	findings   []Finding
	// lastConversions are those of the last release, under the new names of their subjects.
	lastConversions map[string]map[string]shape.ConversionState
}

func (c *comparison) add(f Finding) {
	if f.Module == "" {
		f.Module = moduleOf(f.Name)
	}
	c.findings = append(c.findings, f)
}

// compareModule compares a module of the last release with its successor.
func (c *comparison) compareModule(name string, before moduleDeclaration) {
	to := c.renamed.apply(name)
	if !c.next.has(to) {
		c.add(Finding{Name: name, Level: Unsafe, kind: moduleRemoved, Change: "module " + name + " is gone, and any data of it stays behind",
			Remedy: fmt.Sprintf("If it has a new name, declare modules.RenamedFrom(%q) there. Otherwise let its events and timers finish first.", name)})
		return
	}
	if to != name {
		c.add(Finding{Name: to, Level: Handled, StopsOlderNodes: true,
			Change: "module " + name + " becomes " + to + " and keeps its data; nodes that use the old name cannot reach it"})
	}
	c.compareMethods(to, before)
}

// compareTopic compares a topic of the last release with its successor.
func (c *comparison) compareTopic(name string) {
	to := c.renamed.apply(name)
	after, isKept := c.next.Topics[to]
	if !isKept {
		if c.next.has(moduleOf(to)) {
			c.add(Finding{Name: to, Level: Unsafe, kind: topicRemoved, subject: to, Change: "the topic is gone, so nothing would handle its events and timers",
				Remedy: "Stop publishing it in one release, keeping the topic and its handlers. Remove it in a later release, when nothing waits."})
		}
		return
	}
	before := c.last.Topics[name]
	c.compareHandlers(name, to)
	c.moveReplyErasers(to)
	c.compareEvents(to, before, after)
	c.compareRunKeys(name, to)
	if stagesEvents(c.last, moduleOf(name)) != stagesEvents(c.next, moduleOf(to)) {
		c.add(Finding{Name: to + ":staged", Level: Unsafe,
			Change: "the module begins or ceases to stage its events, so the events of one release may overtake those of the other",
			Remedy: "Stop all nodes of the module before you deploy, when no staged event waits."})
	}
}

func (c *comparison) compareMethods(module string, before moduleDeclaration) {
	after := c.next.Modules[module]
	for _, old := range sortedKeys(before.Methods) {
		name := c.renamed.apply(old)
		isServed := slices.ContainsFunc(before.Majors[old], func(major int) bool { return slices.Contains(after.Majors[name], major) })
		if !isServed {
			c.add(Finding{Name: name, Level: Unsafe,
				Change: fmt.Sprintf("major version %d no longer has the method, so the release before gets 503 for it", slices.Max(before.Majors[old])),
				Remedy: "Keep serving it, in Methods or in Former, until no node of the release before runs."})
			continue
		}
		c.compareFields(noWork, name+" request", shape.CBOR, before.Methods[old].Request)
		c.compareFields(replyChanged, name+" reply", shape.CBOR, before.Methods[old].Reply)
	}
}

func (c *comparison) compareEvents(topic string, before, after topicDeclaration) {
	fieldsChanged := c.compareFields(eventChanged, topic, shape.JSON, before.Fields)
	if !before.hasOtherKeys(after) && !usesNewField(c.next.topics[topic], before.Fields) {
		return
	}
	f := Finding{Name: topic + ":key", Level: Unsafe, kind: keyChanged, subject: topic,
		Change: "the topic's Key gives other keys: timers get their new keys, but waiting events may be overtaken",
		Remedy: "Stop all nodes of the module before you deploy, when no event of the topic waits."}
	if fieldsChanged { // the key's field may only have a new name, which the timers will show
		f.Level = ""
	}
	c.add(f)
}

// compareRunKeys compares the Key and the Signals of a flow. lastName is the flow's name in the last release.
func (c *comparison) compareRunKeys(lastName, name string) {
	var changed []string
	for topic, function := range c.next.runKeys[name] {
		before := renameKeys(c.renamed, c.last.RunKeys[lastName])[topic]
		lastTopic := renameKeys(c.renamed, c.last.Topics)[topic]
		if slices.Contains(lastTopic.Subscribers, flow.SignalSubscriber(lastName)) { // release 0.5 records a signal's fields only there
			before.Fields = lastTopic.Fields
		}
		if before.differsIn(c.next.RunKeys[name][topic]) || usesNewField(function, before.Fields) {
			changed = append(changed, topic)
		}
	}
	if len(changed) > 0 {
		c.add(Finding{Name: name + ":key", Level: Unsafe, kind: runKeyChanged, subject: name, changedKeys: changed,
			Change: "the flow's Key or a Signal gives other keys, so one release may miss the runs of the other",
			Remedy: "Stop all nodes of the module before you deploy, so that the start sees every run."})
	}
}

// compareFields adds a finding, and returns true, if a subject has lost a field.
func (c *comparison) compareFields(k kind, subject string, e shape.Encoding, before shape.Fields) bool {
	t := c.next.types[subject]
	c.compareConversions(subject, e, before)
	d := shape.Compare(before, e.FieldsOf(t))
	if d.IsAddition() {
		return false
	}
	paths := slices.Concat(d.Unread, d.Retyped)
	f := fieldFinding(k, subject, shape.Names(paths), t.String())
	f.paths = paths
	var changes []string
	addChange := func(verb string, paths []string) {
		if len(paths) > 0 {
			changes = append(changes, verb+" "+strings.Join(shape.Names(paths), ", "))
		}
	}
	addChange("loses", d.Unread)
	addChange("changes the type of", d.Retyped)
	addChange("gains", slices.Concat(d.Absent, d.Omitted))
	f.Change = t.String() + " " + strings.Join(changes, " and ")
	if e.Converts(t, before) {
		f.Level = Handled
		f.Change += "; this release converts the old form, but the release before cannot read the new one"
	} else {
		f.Change += ", so the two releases cannot read each other's values"
	}
	c.add(f)
	return true
}

// compareConversions refuses a ConvertFrom method that would not do what its author expects. It asks only once, because a program may have
// such a method for another purpose.
func (c *comparison) compareConversions(subject string, e shape.Encoding, before shape.Fields) {
	t := c.next.types[subject]
	for _, path := range sortedKeys(c.next.Conversions[subject]) {
		f := Finding{Name: strings.ReplaceAll(subject+":"+strings.TrimPrefix(path, "."), " ", "."), Level: Refused}
		method := t.String() + path
		field := path[:strings.LastIndexByte(path, '.')]
		isOfNewField := before[field] == ""
		was := c.lastConversions[subject][path]
		is := c.next.Conversions[subject][path]
		switch {
		case was == is || isOfNewField:
			continue
		case is == shape.Ambiguous:
			f.Change = method + " would never be called, because an old value may look just like a later one"
			f.Remedy = "Give the changed field a new name in its json tag, without omitempty."
		case was == shape.Ambiguous:
			f.Change = method + " was never called, and would now convert the values of the release before too"
			f.Remedy = "Remove the method."
		case e.Converts(t, before):
			continue
		case is == shape.Usable && maps.Equal(before, e.FieldsOf(t)): // it is for a still older form
			continue
		default:
			f.Change = method + " would not convert the values of the release before"
			f.Remedy = "Give " + conversionAdvice(t.String())
		}
		c.add(f)
	}
}

func conversionAdvice(goType string) string {
	return goType + " a method ConvertFromV1(old OLD) " + goType + ", where OLD has all fields of the old type."
}

func fieldFinding(k kind, subject string, fields []string, goType string) Finding {
	return Finding{
		Name: strings.ReplaceAll(subject+":"+fields[0], " ", "."), Level: Unsafe, Module: moduleOf(subject), kind: k, subject: subject,
		Change: "another release differs in the fields " + strings.Join(fields, ", ") + " of " + goType,
		Remedy: "Keep the field beside the new one, or give " + conversionAdvice(goType),
	}
}

// successorRules returns the ways to know that a subscriber of the next release has the handler of one in the last, the surest first.
// lastName is the topic's name in the last release.
func (c *comparison) successorRules(lastName, topic string) []func(from, to string) bool {
	isDeclared := func(from, to string) bool {
		return c.renamed.apply(c.next.Topics[topic].Predecessors[to]) == c.renamed.apply(from)
	}
	isRenamed := func(from, to string) bool { return c.renamed.apply(from) == to }
	isRecorded := func(from, to string) bool {
		return slices.ContainsFunc(c.moves, func(m move) bool { return m.Topic == lastName && m.has(from) && m.has(to) })
	}
	hasSameFunctions := func(from, to string) bool {
		isInSameModule := moduleOf(c.renamed.apply(from)) == moduleOf(to)
		movesBack := c.last.Topics[lastName].Predecessors[from] == to
		functions := c.last.Functions[lastName][from]
		return (isInSameModule || movesBack) && functions != "" && functions == c.next.Functions[topic][to]
	}
	return []func(from, to string) bool{isDeclared, isRenamed, isRecorded, hasSameFunctions}
}

// compareHandlers pairs the subscribers that have lost a topic with their successors. The others have lost their handler.
func (c *comparison) compareHandlers(lastName, topic string) {
	before := c.last.Topics[lastName].Subscribers
	after := c.next.Topics[topic].Subscribers
	gone := without(before, after)
	added := without(after, before)
	for _, isPair := range c.successorRules(lastName, topic) {
		for _, from := range slices.Clone(gone) {
			to, found := onlyPartner(from, gone, added, isPair)
			if !found {
				continue
			}
			gone = without(gone, []string{from})
			added = without(added, []string{to})
			c.add(movedHandlerFinding(topic, from, to))
		}
	}
	for _, from := range gone {
		f := Finding{Name: topic + ":" + from, Level: Unsafe, kind: handlerRemoved, subject: topic, subscriber: from,
			Change: "subscriber " + from + " no longer handles the topic",
			Remedy: "Keep the handler until no event waits for it, or drop those: holon events drop --subscriber " + from + " --topic " + topic}
		if len(added) > 0 {
			f.newSubscribers = added
			f.Change += ", and " + strings.Join(added, " and ") + " begins to: if that is the same work, events may have two effects"
			f.Remedy = fmt.Sprintf("If the handler has moved, declare modules.TakeHandler(%q, TOPIC) beside the new one. Otherwise: %s", from, f.Remedy)
		}
		c.add(f)
	}
}

// moveReplyErasers lets the subscriber that erases the stored replies of a renamed module keep its events.
func (c *comparison) moveReplyErasers(topic string) {
	for _, to := range c.next.Topics[topic].replyErasers {
		if from := renamingBetween(c.next, c.last).apply(to); from != to {
			c.add(movedHandlerFinding(topic, from, to))
		}
	}
}

func movedHandlerFinding(topic, from, to string) Finding {
	return Finding{Name: topic + ":" + from, Level: Handled, kind: handlerMoved, subject: topic, subscriber: from, successor: to,
		Change: "the handler moves from " + from + " to " + to + ", and keeps its events"}
}

// onlyPartner returns the subscriber of added that makes a pair with from, if neither of the two makes a pair with any other.
func onlyPartner(from string, gone, added []string, isPair func(from, to string) bool) (partner string, found bool) {
	partners := slices.DeleteFunc(slices.Clone(added), func(to string) bool { return !isPair(from, to) })
	if len(partners) != 1 {
		return "", false
	}
	hasRival := slices.ContainsFunc(gone, func(other string) bool { return other != from && isPair(other, partners[0]) })
	return partners[0], !hasRival
}
