package release

import (
	"context"
	"math"
	"slices"
	"strings"

	"holon/modules/runtime/work/flow"
	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/tenancy"
)

// maxSampledRuns limits the finished runs of a flow that reportUnexplained looks at.
const maxSampledRuns = 1000

// keyJudge computes the keys of stored work anew. A start acts on that only for a function whose change the declarations show. A stored key
// alone proves nothing: it may be set by hand, or depend on something that is not stored, such as a time's zone or a variable.
type keyJudge struct{ workCounter }

// reportUnexplained tries the functions of some topics that look unchanged, because they may differ only for real values.
func (j keyJudge) reportUnexplained(ctx context.Context, topics []string) error {
	p := j.plan
	for _, topic := range topics {
		f := Finding{Name: topic + ":key", Level: Unsafe, Module: p.Module(), subject: topic,
			Change: "stored work keeps keys that this release does not compute for it; holon cannot tell whether a function has changed",
			Remedy: "If a Key or a Signal has changed, return the old key for existing work. Otherwise accept this."}
		if slices.ContainsFunc(p.findings, func(known Finding) bool { return known.Name == f.Name }) {
			continue
		}
		var err error
		if p.own.declared.isFlow(topic) {
			err = j.countRuns(ctx, newRunKeys(p, f), maxSampledRuns, &f)
		} else {
			_, err = j.countTimers(ctx, &f, false)
		}
		if err != nil {
			return err
		}
		if slices.Contains(p.next.OldKeys, f.Name) {
			f.Level = Unchecked
		}
		if f.hasWork() {
			p.findings = append(p.findings, f)
		}
	}
	return nil
}

// countTimers counts the timers that the topic's Key would miss. hasChanged is described at keyFunction.
func (j keyJudge) countTimers(ctx context.Context, f *Finding, hasChanged bool) (timerKeys, error) {
	p := j.plan
	key := newKeyFunction(p.own.declared.topics[f.subject], p.next)
	key.hasChanged = hasChanged
	key.lastFields = p.lastTopic(f.subject).Fields
	keys, err := newTimerKeys(ctx, p.work.Timers, j.data(), key, p.selectStored(f.subject, ""))
	f.Timers = keys.unknown + keys.collisions + len(keys.changes)
	return keys, err
}

func (j keyJudge) countRuns(ctx context.Context, keys runKeys, maxFinished int, f *Finding) error {
	return j.runs().ForEach(ctx, f.subject, maxFinished, func(run flow.StoredRun) { keys.countIfMissed(run, f) })
}

// judgeTimers counts the timers whose key changes. The takeover gives them their new keys, unless that is refused.
func (j keyJudge) judgeTimers(ctx context.Context, f *Finding) error {
	keys, err := j.countTimers(ctx, f, f.Level != "")
	if err != nil || f.Timers == 0 {
		return err
	}
	switch {
	case keys.unknown > 0:
		f.Level = Refused
		f.Timers = keys.unknown
		f.Change = "the topic's Key depends on a field that timers lack, so Cancel would miss them"
		f.Remedy = "Fill the field in a ConvertFrom method. Or add only the field now, and use it in Key when those timers have fired."
	case keys.collisions > 0:
		f.Level = Refused
		f.Timers = keys.collisions
		f.Change = "the topic's Key gives several timers the same key, so Cancel would miss them"
		f.Remedy = "Choose a key that tells them apart, or let them fire first."
	default:
		return j.judgeReplicas(ctx, f)
	}
	return nil
}

// judgeReplicas refuses to change the keys of timers while a replica uses the old ones.
func (j keyJudge) judgeReplicas(ctx context.Context, f *Finding) error {
	f.Level = Unsafe
	replicas, err := j.plan.source.OtherReplicas(ctx, j.conn, j.plan.own.declared.digest)
	if len(replicas) > 0 {
		f.Level = Refused
		f.Change = "the topic's Key gives other keys, so Cancel would miss timers while " + strings.Join(replicas, ", ") + " has the old one"
	}
	return err
}

// judgeRuns refuses a release that would not find the runs of a flow. A run cannot get another key, because the idempotency keys of its
// steps derive from it.
func (j keyJudge) judgeRuns(ctx context.Context, f *Finding) error {
	keys := newRunKeys(j.plan, *f)
	if f.Module == j.plan.Module() {
		if err := j.countRuns(ctx, keys, math.MaxInt32, f); err != nil {
			return err
		}
	}
	for topic, key := range keys.signals {
		if key.hasChanged && moduleOf(topic) == j.plan.Module() {
			if err := j.countUndeliveredSignals(ctx, key, f); err != nil {
				return err
			}
		}
	}
	if !f.hasWork() {
		return nil
	}
	f.Module = j.plan.Module() // the signals of another module's flow may wait here
	f.Level = Refused
	f.Change = "the flow's Key or a Signal gives other keys, or needs a field that stored values lack, " +
		"so signals and Cancel would miss runs, and Start would repeat them"
	f.Remedy = "In Key and in each Signal, return the old key for existing work. Tell it from new work by a value that the stored " +
		"inputs and all events have, such as a range of IDs, or that a ConvertFrom method fills."
	return nil
}

// countUndeliveredSignals counts the events and timers that are on their way to a flow, and lack a field of their run's key.
func (j keyJudge) countUndeliveredSignals(ctx context.Context, key keyFunction, f *Finding) error {
	subscriber := flow.SignalSubscriber(j.plan.lastName(f.subject))
	selection := j.plan.selectStored(key.topic.Info().Name, subscriber)
	return j.plan.work.forEachEvent(ctx, j.data(), selection, func(kind workKind, event storedwork.Payload) {
		key.origin.IsForeign = event.IsForeign
		if _, isKnown := key.newKey(event.Data, ""); !isKnown {
			*kind.countIn(f)++
		}
	})
}

// runKeys are the functions that return the key of a flow's run. signals has them by topic.
type runKeys struct {
	input   keyFunction
	signals map[string]keyFunction
	renamed renaming
}

// newRunKeys returns the functions of a finding's flow. If the finding names some as changed, the others keep every stored key.
func newRunKeys(p *storePlan, f Finding) runKeys {
	keys := runKeys{signals: make(map[string]keyFunction), renamed: p.next.renamedModules()}
	for name, topic := range p.own.declared.runKeys[f.subject] {
		key := newKeyFunction(topic, p.next)
		key.hasChanged = slices.Contains(f.changedKeys, name)
		if len(f.changedKeys) > 0 && !key.hasChanged {
			key.isCompared = false
		}
		if name == f.subject {
			keys.input = key
		} else {
			keys.signals[name] = key
		}
	}
	return keys
}

// countIfMissed counts a run that a Start or a signal would miss.
func (k runKeys) countIfMissed(run flow.StoredRun, f *Finding) {
	switch {
	case !run.IsStarted:
		if !k.keepsSignals(run) || !k.canStart(run) {
			f.Signals += len(run.Signals)
		}
	case run.IsOpen:
		if !k.input.keeps(run.Input, run.Key) || !k.keepsSignals(run) || !k.canSignal(run) {
			f.Runs++
		}
	case !k.input.keeps(run.Input, run.Key):
		f.FinishedRuns++
	}
}

// functionOf returns the function of a stored signal, if the flow still has one.
func (k runKeys) functionOf(s flow.StoredSignal) (key keyFunction, isDeclared bool) {
	if key, isDeclared = k.signals[s.Topic]; !isDeclared {
		key, isDeclared = k.signals[k.renamed.apply(s.Topic)]
	}
	return key, isDeclared
}

// keepsSignals reports whether the signals that a run has got would still reach it.
func (k runKeys) keepsSignals(run flow.StoredRun) bool {
	return !slices.ContainsFunc(run.Signals, func(s flow.StoredSignal) bool {
		key, isDeclared := k.functionOf(s)
		return isDeclared && !key.keeps(s.Data, run.Key)
	})
}

// canStart reports whether an input can still get the key of some early signals. No input is stored yet, so it tries made-up ones.
func (k runKeys) canStart(run flow.StoredRun) bool {
	leadsToKey := func(s flow.StoredSignal) bool {
		if key, isDeclared := k.functionOf(s); isDeclared {
			s.Data = key.converted(s.Data)
		}
		return k.input.canReturn(run.Key, s.Data)
	}
	return !k.input.hasChanged || slices.ContainsFunc(run.Signals, leadsToKey)
}

// canSignal reports whether each changed Signal can still return the key of a run, for a made-up event.
func (k runKeys) canSignal(run flow.StoredRun) bool {
	for _, key := range k.signals {
		if key.hasChanged && !key.canReturn(run.Key, k.input.converted(run.Input)) {
			return false
		}
	}
	return true
}

// timerKeys lists the timers of a topic whose key changes. The other fields count timers that keep their key: because another timer has
// the new one, or because they lack one of its fields.
type timerKeys struct {
	changes             []storedwork.KeyChange
	collisions, unknown int
}

// newTimerKeys computes the keys of a topic's timers anew.
func newTimerKeys(ctx context.Context, timers storedwork.Kind, data storedwork.Data, key keyFunction, s storedwork.Selection) (keys timerKeys, err error) {
	newKeys := make(map[string]string)
	users := make(map[string]int)
	err = timers.Describe(ctx, data, s, func(timer storedwork.Payload) {
		plainKey, owner := tenancy.Split(timer.Key)
		newKey, isKnown := key.newKey(timer.Data, plainKey)
		if newKey != plainKey {
			newKey = tenancy.ListedKey(newKey)
		}
		newKey = owner.Key(newKey)
		if !isKnown {
			keys.unknown++
		}
		newKeys[timer.Key] = newKey
		users[newKey]++
	})
	// A key stays taken if the timer that has it now cannot get its own new key.
	staysTaken := func(key string) bool {
		holdersNewKey, isTaken := newKeys[key]
		return isTaken && users[holdersNewKey] > 1
	}
	for from, to := range newKeys {
		switch {
		case from == to:
		case users[to] > 1 || staysTaken(to):
			keys.collisions++
		default:
			keys.changes = append(keys.changes, storedwork.KeyChange{From: from, To: to})
		}
	}
	return keys, err
}
