package flow

import (
	"context"
	"encoding/json"
	"strings"

	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/calls/callctx"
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

// ForEachItem implements storedwork.Keyed. The ID of an item is its flow. A damaged run is left out, because it has no values to go by.
func (StoredRuns) ForEachItem(ctx context.Context, d storedwork.Data, fn func(storedwork.Item)) error {
	if found, err := d.HasTable(ctx, "holon_flow_runs"); !found {
		return err
	}
	var flow, key string
	var status Status
	var data []byte
	return d.ForEach(ctx, `SELECT flow, key, status, data FROM {holon_flow_runs}`, nil, []any{&flow, &key, &status, &data}, func() {
		var h header
		if json.Unmarshal(data, &h) == nil {
			fn(storedwork.Item{
				Payload: storedwork.Payload{Key: key, Values: h.contextValues()}, Name: flow, ID: [2]string{flow},
				IsEarly: status == unstarted, IsFinished: status != unstarted && !status.isOpen(),
			})
		}
	})
}

// ChangeItem implements storedwork.Keyed. The steps keep their idempotency keys, which derive from the seed and the author's key. The row
// is copied, because its pages refer to its key.
func (StoredRuns) ChangeItem(ctx context.Context, d storedwork.Data, item storedwork.Item, key, values string) error {
	const isItem = ` WHERE key = $1 AND flow = $2`
	if values != item.Values {
		if err := changeValues(ctx, d, isItem, item, values); err != nil {
			return err
		}
	}
	if key == item.Key {
		return nil
	}
	const copyRow = `INSERT INTO {holon_flow_runs} (` + columns + `) SELECT $3, flow, version, status, since, expires, problem, data FROM {holon_flow_runs}`
	for _, statement := range []string{copyRow, `UPDATE {holon_flow_runs_pages} SET key = $3`} {
		if err := d.Exec(ctx, statement+isItem, item.Key, item.Name, key); err != nil {
			return err
		}
	}
	return d.Exec(ctx, `DELETE FROM {holon_flow_runs}`+isItem, item.Key, item.Name)
}

// changeValues replaces the context values in the row that a WHERE clause selects.
func changeValues(ctx context.Context, d storedwork.Data, where string, item storedwork.Item, values string) error {
	var data []byte
	if err := d.Scan(ctx, `SELECT data FROM {holon_flow_runs}`+where, []any{item.Key, item.Name}, &data); err != nil {
		return err
	}
	var row rowData
	if err := json.Unmarshal(data, &row); err != nil {
		return err
	}
	_, actor := callctx.CutActor(row.Values)
	row.Values = callctx.AppendActor(values, actor)
	data, err := json.Marshal(row)
	if err != nil {
		return err
	}
	return d.Exec(ctx, `UPDATE {holon_flow_runs} SET data = $3`+where, item.Key, item.Name, string(data))
}
