package release

import (
	"context"
	"maps"
	"math"
	"slices"
	"strings"

	"holon/modules/internal/flow"
	"holon/modules/internal/storedwork"
)

// maxSampledRuns limits the finished runs of a flow whose keys are computed anew, unless the declarations show a change.
const maxSampledRuns = 1000

func topicKeyFinding(topic string, level Level) Finding {
	return Finding{Name: topic + ":key", Level: level, Module: moduleOf(topic), kind: keyChanged, subject: topic,
		Change: "the topic's Key gives other keys: timers get their new keys, but waiting events may be overtaken",
		Remedy: "Stop all nodes of the module before you deploy, when no event of the topic waits."}
}

func runKeyFinding(flow string, level Level) Finding {
	return Finding{Name: flow + ":key", Level: level, Module: moduleOf(flow), kind: runKeyChanged, subject: flow,
		Change: "the flow's Key or a Signal gives other keys, so one release may miss the runs of the other",
		Remedy: "Stop all nodes of the module before you deploy, so that the start sees every run."}
}

// keyJudge computes the keys of stored work anew. A finding that it gets has a level only if the declarations show a change.
type keyJudge struct{ workCounter }

// judgeTimers counts the timers whose key changes. The takeover gives them their new keys, unless that is refused.
func (j keyJudge) judgeTimers(ctx context.Context, f *Finding) error {
	p := j.plan
	key := newKeyFunction(p.own.declared.topics[f.subject], p.next)
	key.hasChanged = f.Level != ""
	key.lastFields = p.lastTopic(f.subject).Fields
	keys, err := newTimerKeys(ctx, p.work.Timers, j.data(), key, p.selectStored(f.subject, ""))
	f.Timers = keys.unknown + keys.collisions + len(keys.changes)
	if err != nil || f.Timers == 0 {
		return err
	}
	if j.toleratesOldKeys(f, key.hasChanged, f.subject) {
		return nil
	}
	p.next.Rekey = withLast(p.next.Rekey, f.subject)
	switch {
	case keys.unknown > 0:
		j.refuse(f)
		f.Timers = keys.unknown
		f.Change = "the topic's Key depends on a field that timers lack, so Cancel would miss them"
		f.Remedy = "Fill the field in a ConvertFrom method. Or add only the field now, and use it in Key when those timers have fired."
	case keys.collisions > 0:
		j.refuse(f)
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
	digest := j.plan.own.declared.digest
	if digest == j.plan.last.declared.baseDigest() { // the leases of the two releases look alike, so every replica counts
		digest = "of no release"
	}
	f.Level = Unsafe
	replicas, err := j.plan.source.OtherReplicas(ctx, j.conn, digest)
	if len(replicas) > 0 {
		f.Level = Refused
		f.Change = "the topic's Key gives other keys, so Cancel would miss timers while " + strings.Join(replicas, ", ") + " has the old one"
	}
	return err
}

// judgeRuns refuses a release that would not find the runs of a flow. A run cannot get another key, because the idempotency keys of its
// steps derive from it.
func (j keyJudge) judgeRuns(ctx context.Context, f *Finding) error {
	keys := newRunKeys(j.plan, f.subject)
	if moduleOf(f.subject) == j.plan.Module() {
		maxFinished := maxSampledRuns
		if keys.input.hasChanged {
			maxFinished = math.MaxInt32
		}
		if err := j.runs().ForEach(ctx, f.subject, maxFinished, func(run flow.StoredRun) { keys.countIfMissed(run, f) }); err != nil {
			return err
		}
	}
	hasChanged := keys.input.hasChanged
	for topic, key := range keys.signals {
		hasChanged = hasChanged || key.hasChanged
		if key.hasChanged && moduleOf(topic) == j.plan.Module() {
			if err := j.countUndeliveredSignals(ctx, key, f); err != nil {
				return err
			}
		}
	}
	if !f.hasWork() || j.toleratesOldKeys(f, hasChanged, sortedKeys(keys.signals)...) {
		return nil
	}
	j.refuse(f)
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

// refuse also notes the finding in the next record, which is saved only if the operator accepts the finding.
func (j keyJudge) refuse(f *Finding) {
	f.Level = Refused
	j.plan.next.OldKeys = withLast(j.plan.next.OldKeys, f.Name)
}

// toleratesOldKeys reports whether the keys may already have differed under the last release, and then completes the finding. That is so if
// an operator has accepted it, or if release 0.5 of holon, which computes no keys anew, has run with the same topics.
func (j keyJudge) toleratesOldKeys(f *Finding, hasChanged bool, topics ...string) bool {
	p := j.plan
	differs := func(topic string) bool {
		before, after := p.lastTopic(topic), p.own.declared.Topics[topic]
		return before.hasOtherKeys(after) || !maps.Equal(before.Fields, after.Fields)
	}
	switch {
	case hasChanged:
		return false
	case slices.Contains(p.last.OldKeys, p.lastName(f.Name)):
		f.Level = Accepted
	case !p.last.HasDetails && !slices.ContainsFunc(topics, differs):
		f.Level = Unsafe
	default:
		return false
	}
	f.Change = "stored work keeps keys that this release does not compute for it"
	f.Remedy = "If this release changes a Key, upgrade holon alone first."
	p.next.OldKeys = withLast(p.next.OldKeys, f.Name)
	return true
}

// runKeys are the functions that return the key of a flow's run. signals has them by topic.
type runKeys struct {
	input   keyFunction
	signals map[string]keyFunction
	renamed renaming
}

func newRunKeys(p *storePlan, flow string) runKeys {
	keys := runKeys{signals: make(map[string]keyFunction), renamed: p.next.renamedModules()}
	for name, topic := range p.own.declared.runKeys[flow] {
		before := p.last.declared.RunKeys[p.lastName(flow)][p.lastName(name)]
		key := newKeyFunction(topic, p.next)
		key.hasChanged = before.differsIn(p.own.declared.RunKeys[flow][name])
		key.lastFields = before.Fields
		if name == flow {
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
		return k.input.givesKeyWith(run.Key, s.Data) || k.input.passesOn(run.Key, s.Data)
	}
	return !k.input.hasChanged || slices.ContainsFunc(run.Signals, leadsToKey)
}

// canSignal reports whether each changed Signal can still return the key of a run, for a made-up event. A Signal that changes without the
// flow's Key may now pass on the wrong field, so there only the fields of the run's input count.
func (k runKeys) canSignal(run flow.StoredRun) bool {
	for _, key := range k.signals {
		switch {
		case !key.hasChanged, key.givesKeyWith(run.Key, k.input.converted(run.Input)):
		case k.input.hasChanged && key.passesOn(run.Key, k.input.converted(run.Input)):
		default:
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
		newKey, isKnown := key.newKey(timer.Data, timer.Key)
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
