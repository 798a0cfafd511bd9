package idempotency

import (
	"context"
	"time"

	"holon/modules/internal/storedreply"
	"holon/modules/internal/storedwork"
)

// StoredWork returns the replies of a store, for a deploy. Module authors do not need it.
func StoredWork(s *Store) storedwork.Kind { return storedReplies{table: s.table} }

// storedReplies implements storedwork.Kind. The data lacks the table if the release before has stored no replies.
type storedReplies struct{ table string }

// Count returns 0. The work of a stored reply is done, so a reply waits for no topic, handler or module.
func (storedReplies) Count(context.Context, storedwork.Data, storedwork.Selection) (int, error) {
	return 0, nil
}

// Describe yields the unexpired replies, unless a topic is selected. A reply that names no method is selected with every method.
func (w storedReplies) Describe(ctx context.Context, d storedwork.Data, s storedwork.Selection, fn func(storedwork.Payload)) error {
	if s.Topic != "" {
		return nil
	}
	if found, err := d.HasTable(ctx, w.table); !found {
		return err
	}
	query := `SELECT answer FROM {` + w.table + `} WHERE created_at >= $1`
	expiredBefore := time.Now().Add(-TTL).UnixMicro()
	selected := storedreply.MethodHash(s.Method)
	var p storedwork.Payload
	return d.ForEach(ctx, query, []any{expiredBefore}, []any{&p.Data}, func() {
		method := storedreply.TrailerOf(p.Data).Method
		if s.Method == "" || method == 0 || method == selected {
			fn(p)
		}
	})
}

// Rekey copies the replies, because the author may or may not have renamed the operations.
func (w storedReplies) Rekey(ctx context.Context, d storedwork.Data, from, to string) error {
	if found, err := d.HasTable(ctx, w.table); !found {
		return err
	}
	return d.Exec(ctx, `INSERT INTO {`+w.table+`} (subject, operation, key, fingerprint, answer, created_at)
		SELECT subject, `+storedwork.WithNewModule("operation")+`, key, fingerprint, answer, created_at FROM {`+w.table+`}
		WHERE `+storedwork.BeginsWithModule("operation")+` ON CONFLICT DO NOTHING`, from, to)
}
