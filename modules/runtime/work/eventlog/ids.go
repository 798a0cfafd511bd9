package eventlog

import (
	"database/sql/driver"
	"encoding/binary"
	"fmt"
	"math/rand/v2"
	"sync"
	"time"
	"uuid"

	"holon/transport/runtime/delivery/model"
	"holon/transport/runtime/encoding/uuidv7"
)

// eventIDGenerator assigns the ids of events and timers.
type eventIDGenerator struct {
	db *database
	// mu guards the fields below on PostgreSQL. SQLite needs no lock: it generates ids only while the database opens and inside
	// write transactions, which run one at a time.
	mu       sync.Mutex
	sequence uuidSequence
	// clockLag is how far this node's clock is behind that of the PostgreSQL server. It is measured only while a [Cursor] is in use.
	clockLag time.Duration
}

// followServerClock keeps the time in new ids from lying before the server's time, where the cursors of other nodes do not search.
func (g *eventIDGenerator) followServerClock(serverTime time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.clockLag = max(serverTime.Sub(g.db.now()), 0)
}

// next returns the id for a new event or timer.
func (g *eventIDGenerator) next() string {
	if g.db.onPostgres {
		g.mu.Lock()
		defer g.mu.Unlock()
	}
	return g.sequence.next(g.db.now().Add(g.clockLag))
}

// lazyEventID is an SQL argument for the id of a new event. The id is generated only when the driver encodes the argument.
type lazyEventID struct {
	ids   *eventIDGenerator
	event *model.Event
}

// Value assigns the id at the first call, and returns the same id at each further call.
func (id lazyEventID) Value() (driver.Value, error) {
	if id.event.ID == "" {
		id.event.ID = id.ids.next()
	}
	return id.event.ID, nil
}

// uuidSequence generates UUIDv7s (RFC 9562, section 5.7) that ascend both as bytes and as text. Within one millisecond, and while the
// clock is behind the last id, it increases the random part by random steps (method 2 of section 6.2). It is not safe for concurrent
// use.
type uuidSequence struct {
	unixMilli int64
	randA     uint16 // 12 bits
	randB     uint64 // 62 bits
}

const (
	maxRandA = 1<<12 - 1
	maxRandB = 1<<62 - 1
)

// next returns the next id. The time in the id is now, or later if the clock is behind the last id.
func (s *uuidSequence) next(now time.Time) string {
	if ms := now.UnixMilli(); ms > s.unixMilli {
		// Start the random bits in the lower half of their range, so that later ids in the same millisecond can count upwards.
		s.unixMilli, s.randA, s.randB = ms, uint16(rand.Uint32N(1<<11)), rand.Uint64N(maxRandB+1)
	} else {
		s.increment()
	}
	return s.String()
}

// increment adds a random amount to the last UUID. An overflow carries from the lower random field (randB) into the upper one (randA),
// and from there into the timestamp.
func (s *uuidSequence) increment() {
	if s.randB += 1 + rand.Uint64N(1<<32); s.randB <= maxRandB {
		return
	}
	s.randB &= maxRandB
	if s.randA++; s.randA <= maxRandA {
		return
	}
	s.randA = 0
	s.unixMilli++
}

// continueAfter makes all further ids greater than id.
func (s *uuidSequence) continueAfter(id string) error {
	u, err := uuid.Parse(id)
	if err != nil || uuidv7.Time(id).IsZero() {
		return fmt.Errorf("%q is not a UUIDv7", id)
	}
	high, low := binary.BigEndian.Uint64(u[:8]), binary.BigEndian.Uint64(u[8:])
	s.unixMilli, s.randA, s.randB = int64(high>>16), uint16(high&maxRandA), low&maxRandB
	return nil
}

// String formats the current id.
func (s *uuidSequence) String() string {
	const version, variant = 7 << 12, 1 << 63
	var u uuid.UUID
	binary.BigEndian.PutUint64(u[:8], uint64(s.unixMilli)<<16|version|uint64(s.randA))
	binary.BigEndian.PutUint64(u[8:], variant|s.randB)
	return u.String()
}

// minEventIDAt returns the lowest event id that has the timestamp t. Event ids are UUIDv7s, which sort by time.
func minEventIDAt(t time.Time) string {
	s := uuidSequence{unixMilli: max(t.UnixMilli(), 0)}
	return s.String()
}
