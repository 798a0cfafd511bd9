package release

import (
	"context"
	"fmt"
	"slices"
)

// Brokers are the sorted names of a module's inlets and outlets, including webhooks. They come from the settings, so they belong to the
// module's record, and not to the identity of a release.
type Brokers struct {
	Inlets  []string `json:"inlets,omitempty"`
	Outlets []string `json:"outlets,omitempty"`
}

// goneIn returns a finding without a level for each name that next lacks.
func (b Brokers) goneIn(next Brokers, module string) (findings []Finding) {
	for _, name := range without(b.Inlets, next.Inlets) {
		findings = append(findings, Finding{Name: "inlet." + name, Module: module, kind: inletRemoved, subject: name})
	}
	for _, name := range without(b.Outlets, next.Outlets) {
		findings = append(findings, Finding{Name: "outlet." + name, Module: module, kind: outletRemoved, subject: name})
	}
	return findings
}

// brokerJudge judges an inlet or outlet that is gone by what is stored under its name. That work goes on when the name returns, and a node
// must be able to start without a broker. So only what looks like a new name is refused.
type brokerJudge struct{ workCounter }

// levelOfWaitingWork returns Unchecked if the settings have no inlet or outlet at all, as in a check without the node's configuration.
func (j brokerJudge) levelOfWaitingWork() Level {
	for _, m := range j.plan.own.declared.Modules {
		if len(m.brokers.Inlets)+len(m.brokers.Outlets) > 0 {
			return Unsafe
		}
	}
	return Unchecked
}

func (j brokerJudge) judgeOutlet(ctx context.Context, f *Finding) (err error) {
	f.Events, err = j.plan.work.Brokers.CountUnsent(ctx, j.data(), f.subject)
	if err != nil || f.Events == 0 {
		return err
	}
	f.Level = j.levelOfWaitingWork()
	f.Change = "these settings lack the outlet for module " + f.Module + ", so its events wait until it returns"
	f.Remedy = fmt.Sprintf("Keep outlets.%s until no event waits for it. Or accept the change, and then drop the events: "+
		"holon events drop --subscriber outlet.%[1]s --topic TOPIC", f.subject)
	if added := without(j.plan.own.brokers().Outlets, j.plan.last.Brokers.Outlets); len(added) > 0 {
		f.Level = Refused
		f.Change += ", and the new outlet " + added[0] + " would not send them"
	}
	return nil
}

// judgeInlet ignores the inlet's valid messages. They have become events, which no longer need it.
func (j brokerJudge) judgeInlet(ctx context.Context, f *Finding) error {
	stored, err := j.plan.work.Brokers.CountInlet(ctx, j.data(), f.subject)
	if err != nil {
		return err
	}
	f.Events = stored.Parked
	f.Receipts = stored.Receipts + stored.Positions
	replacement := j.replacementOf(f.subject)
	switch {
	case f.Receipts > 0 && replacement != "":
		f.kind = inletReplaced
		f.Level = Refused
		f.Change = "module " + f.Module + " loses the inlet, and " + replacement + " would not recognize its messages if they came again"
		f.Remedy = "If the same messages can come again, keep the inlet's name and module. Otherwise accept the change."
	case stored.Parked > 0:
		f.Level = j.levelOfWaitingWork()
		f.Change = "these settings lack the inlet, so nothing can retry its parked messages until it returns"
		f.Remedy = "Keep inlets." + f.subject + " until you have retried or dropped them. holon events ls lists them."
	}
	// The record keeps the name, so that a later start can tell a returning inlet from a new one. Receipts expire, but positions do not.
	hasOnlyPositions := stored.Positions > 0 && stored.Receipts == 0
	if replacement == "" && !hasOnlyPositions {
		next := &j.plan.next.Brokers
		next.Inlets = slices.Sorted(slices.Values(withLast(next.Inlets, f.subject)))
	}
	return nil
}

// replacementOf describes the inlet that may get the messages of one that is gone. It returns "" if there is none.
func (j brokerJudge) replacementOf(inlet string) string {
	for name, m := range j.plan.own.declared.Modules {
		if slices.Contains(m.brokers.Inlets, inlet) {
			return "module " + name
		}
	}
	if added := without(j.plan.own.brokers().Inlets, j.plan.last.Brokers.Inlets); len(added) > 0 {
		return "the new inlet " + added[0]
	}
	return ""
}
