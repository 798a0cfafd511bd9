package flow

import (
	"context"
	"strings"

	"holon/modules/internal/storedwork"
)

// StoredRuns implements storedwork.Kind. It needs no [Store], because a release may have removed the module's last flow.
type StoredRuns struct{}

// Count counts the open runs. A flow has the name of its job's topic. Only holon handles that topic, so no run waits for a subscriber
// that a release could remove by itself.
func (StoredRuns) Count(ctx context.Context, d storedwork.Data, s storedwork.Selection) (int, error) {
	if s.Subscriber != "" {
		return 0, nil
	}
	if found, err := d.HasTable(ctx, "holon_flow_runs"); !found {
		return 0, err
	}
	_, flow, _ := strings.Cut(s.Topic, ".")
	return d.Count(ctx, `{holon_flow_runs} WHERE expires = 0 AND $1 IN ('', flow)`, flow)
}

// Describe yields nothing. Only the code of a flow knows the types of a run's values, so [Check] runs that code instead.
func (StoredRuns) Describe(context.Context, storedwork.Data, storedwork.Selection, func(storedwork.Payload)) error {
	return nil
}

// Rekey changes nothing, because a run is stored without the name of its module. A topicRenamer adapts the topics that it awaits.
func (StoredRuns) Rekey(context.Context, storedwork.Data, string, string) error { return nil }
