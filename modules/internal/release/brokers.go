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
		findings = append(findings, Finding{Name: "outlet." + name, Module: module, kind: outletRemoved, subject: name,
			Change: "the outlet is gone from the settings, so nothing would send its events of module " + module,
			Remedy: fmt.Sprintf("Keep outlets.%s until no event waits for it, or drop those: holon events drop --subscriber outlet.%[1]s", name)})
	}
	return findings
}

// inletJudge judges an inlet that is gone by what it has stored. Its valid messages have become events, which no longer need it.
type inletJudge struct{ workCounter }

func (j inletJudge) judge(ctx context.Context, f *Finding) error {
	next := &j.plan.next.Brokers
	stored, err := j.plan.work.Brokers.CountInlet(ctx, j.data(), f.subject)
	if err != nil {
		return err
	}
	f.Events = stored.Parked
	f.Receipts = stored.Receipts + stored.Positions
	added := without(next.Inlets, j.plan.last.Brokers.Inlets)
	switch {
	case f.Receipts > 0 && len(added) > 0:
		f.kind = inletReplaced
		f.Level = Refused
		f.Change = "the inlet is gone from the settings, and the new inlet " + added[0] + " would not recognize its messages if they came again"
		f.Remedy = "If the new inlet gets the same messages, keep the name " + f.subject + ". Otherwise accept the change."
	case stored.Parked > 0:
		f.Level = Refused
		f.Change = "the inlet is gone from the settings, so nothing could retry its parked messages"
		f.Remedy = "Keep inlets." + f.subject + " until you have retried or dropped them. holon events ls lists them."
	case stored.Receipts > 0: // the record keeps the name, in case a later start adds the inlet under another
		f.Level = Handled
		f.Change = "the inlet is gone from the settings, and its receipts stay until they expire"
		next.Inlets = slices.Sorted(slices.Values(withLast(next.Inlets, f.subject)))
	}
	return nil
}
