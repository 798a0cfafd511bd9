package replies

import (
	"context"
	"time"

	"holon/modules/runtime/work/storedwork"
	"holon/transport/runtime/tenancy"
)

// StoredWork returns the replies, for a deploy.
func (s *Store) StoredWork() storedwork.Replies { return storedReplies{table: s.table} }

// storedReplies implements storedwork.Replies. The data lacks the table if the release before has stored no replies. A deploy
// comes before the migrations, so the table may also lack the column hashes, and only the trailers are read and copied.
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
	selected := MethodHash(s.Method)
	var p storedwork.Payload
	return d.ForEach(ctx, query, []any{expiredBefore}, []any{&p.Data}, func() {
		hashes, _ := ReadTrailer(p.Data)
		if s.Method == "" || hashes.Method == 0 || hashes.Method == selected {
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

// ForEachItem implements storedwork.Keyed for the unexpired replies and claims that have a tenant; see rowsBeforeTenants for the others. The key
// of an item is its subject, and the ID has its operation and idempotency key.
func (w storedReplies) ForEachItem(ctx context.Context, d storedwork.Data, fn func(storedwork.Item)) error {
	if found, err := d.HasTable(ctx, w.table); !found {
		return err
	}
	var item storedwork.Item
	query := `SELECT subject, operation, key FROM {` + w.table + `} WHERE created_at >= $1`
	return d.ForEach(ctx, query, []any{time.Now().Add(-TTL).UnixMicro()}, []any{&item.Key, &item.ID[0], &item.ID[1]}, func() {
		if _, owner := tenancy.Split(item.Key); !owner.IsMissing() {
			item.Values = owner.AddTo("")
			fn(item)
		}
	})
}

// ChangeItem implements storedwork.Keyed. It replaces an expired row that has the new subject, but leaves any other. The repeat of the item's
// request then meets that row, and is refused because of its other values.
func (w storedReplies) ChangeItem(ctx context.Context, d storedwork.Data, item storedwork.Item, subject, _ string) error {
	table := `{` + w.table + `}`
	const hasNewSubject = ` WHERE subject = $1 AND operation = $2 AND key = $3`
	err := d.Exec(ctx, `DELETE FROM `+table+hasNewSubject+` AND created_at < $4`, subject, item.ID[0], item.ID[1], time.Now().Add(-TTL).UnixMicro())
	if err != nil {
		return err
	}
	return d.Exec(ctx, `UPDATE `+table+` SET subject = $1 WHERE subject = $4 AND operation = $2 AND key = $3
		AND NOT EXISTS (SELECT 1 FROM `+table+hasNewSubject+`)`, subject, item.ID[0], item.ID[1], item.Key)
}
