package eventlog

import (
	"context"
	"database/sql"
	"encoding/json"
	"time"
)

var upsertPositions = inletSQL.both(upsertCaughtUpText)

var selectPositions = inletSQL.both(`SELECT coalesce((SELECT event FROM caught_up WHERE subscriber = $1), '[]'), (SELECT min(stored_at) FROM holon_inlet_receipts)`)

const (
	// positionPrefix begins the name of a row in caught_up that holds a partition's positions. No subscriber's name begins with it, so
	// earlier releases ignore these rows.
	positionPrefix = "#position "
	// positionPeriod is how long one position is updated before a new one begins. It is well below the day by which receipts outlive
	// events.
	positionPeriod = 6 * time.Hour
)

// position records that an inlet stored a partition's messages below Offset in the period from First to Last. First is zero for the
// offset at which the inlet began. The JSON form is stored, so it must not change.
type position struct {
	Offset int64     `json:"offset"`
	First  time.Time `json:"first,omitzero"`
	Last   time.Time `json:"last"`
}

// Positions records how far a module's inlets have read their partitions, and when. It implements broker.Positions. Package modules
// gets one by converting its *Arrivals.
type Positions Arrivals

// readPositions returns a partition's positions, oldest first. A position has expired if some of its receipts may have been removed.
// Receipts are removed oldest first, so that is the case if the position began before the oldest remaining receipt. Of the expired
// positions only the newest is returned, and firstExpired reports whether there is one.
func readPositions(ctx context.Context, q statements, partition string) (list []position, firstExpired bool, err error) {
	var text []byte
	var oldestReceipt sql.NullInt64
	if err = q[selectPositions].QueryRowContext(ctx, positionPrefix+partition).Scan(&text, &oldestReceipt); err == nil {
		err = json.Unmarshal(text, &list)
	}
	expired := func(i int) bool {
		return i < len(list) && (!oldestReceipt.Valid || list[i].First.UnixMicro() < oldestReceipt.Int64)
	}
	for expired(1) {
		list = list[1:]
	}
	return list, expired(0), err
}

// Floor returns the offset and the time of a partition's newest expired position, or zero values if none has expired. Messages below
// that offset may no longer have receipts. See broker.Positions.
func (s *Positions) Floor(ctx context.Context, partition string) (offset int64, at time.Time, err error) {
	err = s.queries.Read(ctx, func(ctx context.Context, q statements) error {
		list, expired, err := readPositions(ctx, q, partition)
		if expired {
			offset, at = list[0].Offset, list[0].Last
		}
		return err
	})
	return offset, at, err
}

// Save records the current offsets of partitions. If beginning is true, they are the offsets at which the inlet starts, and are saved
// only for partitions without a position. See broker.Positions.
func (s *Positions) Save(ctx context.Context, offsets map[string]int64, beginning bool) error {
	now := s.db.now().UTC()
	return s.queries.Write(ctx, func(ctx context.Context, q statements) error {
		for partition, offset := range offsets {
			list, _, err := readPositions(ctx, q, partition)
			switch last := len(list) - 1; {
			case err != nil:
				return err
			case beginning && last >= 0:
				continue
			case beginning:
				list = []position{{Offset: offset, Last: now}}
			case last >= 0 && now.Sub(list[last].First) < positionPeriod:
				list[last].Offset, list[last].Last = offset, now
			default:
				list = append(list, position{Offset: offset, First: now, Last: now})
			}
			text, _ := json.Marshal(list) // encoding fails only for years after 9999
			if err := q.exec(ctx, upsertPositions, positionPrefix+partition, string(text)); err != nil {
				return err
			}
		}
		return nil
	})
}
