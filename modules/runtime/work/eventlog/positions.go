package eventlog

import (
	"context"
	"database/sql"
	"encoding/json"
	"time"
)

var upsertPositions = inletSQL.addForBothEngines(upsertCaughtUpText)

var selectPositions = inletSQL.addForBothEngines(`SELECT coalesce((SELECT event FROM {caught_up} WHERE subscriber = $1), '[]'), (SELECT min(stored_at) FROM {holon_inlet_receipts})`)

const (
	// positionPrefix begins the keys under which the offsets of a broker's partitions are saved. The table caught_up holds these rows
	// next to rows that are keyed by subscriber. No subscriber's name has this prefix, so earlier releases ignore the offsets.
	positionPrefix = "#position "
	// positionPeriod is the time between two entries in the history of a broker partition's offsets. Within this time, a new offset
	// overwrites the newest entry. The period must be well below one day, because the ids of received messages outlive their events by
	// only one day.
	positionPeriod = 6 * time.Hour
)

// partitionPosition is one entry in the history of how far a broker's partition was read. The messages below Offset were stored in the period
// from First to Last. First is zero for the offset at which reading began. The JSON form is stored, so it must not change.
type partitionPosition struct {
	Offset int64     `json:"offset"`
	First  time.Time `json:"first,omitzero"`
	Last   time.Time `json:"last"`
}

// Positions records how far a module has read each partition of a message broker, and when. It implements broker.Positions. It shares
// the data of [Arrivals], so create it with the conversion (*Positions)(arrivals).
type Positions Arrivals

// readPartitionPositions returns the history of how far a broker's partition was read, oldest first.
//
// Message ids are stored to detect duplicates, but only for a limited time. An entry counts as expired if it began before the oldest
// remaining id was stored, because some of its ids may be gone. The list omits all expired entries except the newest. firstExpired
// reports whether list[0] is expired.
func readPartitionPositions(ctx context.Context, q preparedStatements, partition string) (list []partitionPosition, firstExpired bool, err error) {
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

// Floor returns the offset in a broker's partition below which duplicates may no longer be recognized, because the recorded message
// ids have expired. savedAt is when that offset was saved. Both are zero if nothing has expired.
func (s *Positions) Floor(ctx context.Context, partition string) (offset int64, savedAt time.Time, err error) {
	err = s.queries.Read(ctx, func(ctx context.Context, q preparedStatements) error {
		list, expired, err := readPartitionPositions(ctx, q, partition)
		if expired {
			offset, savedAt = list[0].Offset, list[0].Last
		}
		return err
	})
	return offset, savedAt, err
}

// Save records how far each partition of a broker has been read. If isStart is true, the offsets are those at which reading starts,
// and are saved only for partitions that have no saved offset yet.
func (s *Positions) Save(ctx context.Context, offsets map[string]int64, isStart bool) error {
	now := s.db.now().UTC()
	return s.queries.Write(ctx, func(ctx context.Context, q preparedStatements) error {
		for partition, offset := range offsets {
			list, _, err := readPartitionPositions(ctx, q, partition)
			switch last := len(list) - 1; {
			case err != nil:
				return err
			case isStart && last >= 0:
				continue
			case isStart:
				list = []partitionPosition{{Offset: offset, Last: now}}
			case last >= 0 && now.Sub(list[last].First) < positionPeriod:
				list[last].Offset, list[last].Last = offset, now
			default:
				list = append(list, partitionPosition{Offset: offset, First: now, Last: now})
			}
			text, _ := json.Marshal(list) // encoding fails only for years after 9999
			if err := q.exec(ctx, upsertPositions, positionPrefix+partition, string(text)); err != nil {
				return err
			}
		}
		return nil
	})
}
