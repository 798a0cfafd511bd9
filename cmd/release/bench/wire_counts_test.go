package bench

import (
	"bytes"
	"sync/atomic"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules/runtime/db/postgres/postgrestest"
	"holon/transport/runtime/testkit/testenv"
)

// wireCounts counts statements in PostgreSQL's responses. Every statement that the server runs for a client ends with one
// CommandComplete or ErrorResponse message. That includes BEGIN, COMMIT and SET, and each of several statements in one query.
type wireCounts struct {
	statements atomic.Int64
	// conflicts counts serialization failures and deadlocks.
	conflicts atomic.Int64
}

// countOnWire starts counting on a link. The link does not tell which connection a chunk of data belongs to, so each chunk is searched
// by itself. This misses a message that spans two chunks, which can happen once in each 8 kB of a long response.
func countOnWire(link *postgrestest.Link) *wireCounts {
	counts := new(wireCounts)
	link.CutIf(func(chunk []byte) bool {
		counts.add(chunk)
		return false
	})
	return counts
}

func (c *wireCounts) add(chunk []byte) {
	failed := bytes.Count(chunk, []byte("\x00VERROR\x00"))
	c.statements.Add(int64(failed + countCommandTags(chunk)))
	if failed > 0 {
		serializationFailures := bytes.Count(chunk, []byte("\x00C40001\x00"))
		deadlocks := bytes.Count(chunk, []byte("\x00C40P01\x00"))
		c.conflicts.Add(int64(serializationFailures + deadlocks))
	}
}

// countCommandTags counts CommandComplete messages. Each has the letter C, its length in four bytes, a tag such as "UPDATE 1", and a
// zero byte.
func countCommandTags(chunk []byte) int {
	const bytesBesideTag = 5 // the length includes itself and the zero byte
	count := 0
	for {
		_, chunk, _ = bytes.Cut(chunk, []byte("C\x00\x00\x00"))
		if len(chunk) == 0 {
			return count
		}
		tag, _, _ := bytes.Cut(chunk[1:], []byte{0})
		if int(chunk[0]) == len(tag)+bytesBesideTag && isCommandTag(tag) {
			count++
		}
	}
}

func isCommandTag(text []byte) bool {
	otherBytes := bytes.TrimLeft(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZ 0123456789")
	return len(text) > 0 && len(otherBytes) == 0
}

func TestWireCounts(t *testing.T) {
	testenv.Deep(t)
	route := delayedRoute(t, postgrestest.Start(t).Database(t))
	db := openUntracked(t, route.address)

	execute(t, db, "BEGIN; SET LOCAL lock_timeout = 1000; COMMIT")
	execute(t, db, "SELECT 'C', 'COMMIT', $1::bigint", 1) // the row resembles a CommandComplete message
	_, err := db.Exec("SELECT 1 / 0")
	require.Error(t, err)
	_, err = db.Exec("DO 'BEGIN RAISE serialization_failure; END'")
	require.Error(t, err)

	require.EqualValues(t, 6, route.counts.statements.Load())
	require.EqualValues(t, 1, route.counts.conflicts.Load())
}
