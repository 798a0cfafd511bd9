package wire

import (
	"bytes"
	"log/slog"
	"strconv"
	"strings"
	"testing"

	"github.com/prometheus/client_golang/prometheus"
	"github.com/stretchr/testify/require"

	"holon/transport/status"
)

func TestErrorTextIsBounded(t *testing.T) {
	t.Parallel()
	long := status.New(status.Invalid, "", "%s", bytes.Repeat([]byte("ü"), maxFramePayload)).With("a", "b")
	raw := appendError(nil, long, false)
	require.Less(t, len(raw), maxFramePayload)
	e, _, err := parseError(raw)
	require.NoError(t, err)
	require.Equal(t, status.Invalid, e.Code)
	require.Contains(t, e.Message, "üü (incomplete: the error has 131090 bytes")
	require.Equal(t, long.Details, e.Details)
}

func TestNamesAreBounded(t *testing.T) {
	t.Parallel()
	n := newStringInterner()
	for i := range 3 * maxInternedNames {
		name := []byte{byte(i), byte(i >> 8), 'x'}
		require.Equal(t, string(name), n.intern(name))
		_, err := n.internList(append([]byte{3}, name...))
		require.NoError(t, err)
	}
	require.LessOrEqual(t, len(n.texts), maxInternedNames)
	require.LessOrEqual(t, len(n.lists), maxInternedNames)
}

func TestRefusalIsLoggedOnceAMinute(t *testing.T) {
	t.Parallel()
	m, err := NewMetrics(prometheus.NewRegistry())
	require.NoError(t, err)
	var logged strings.Builder
	log := slog.New(slog.NewTextHandler(&logged, nil))
	linesAfter := func(peer, reason string) int {
		m.reportRefusal(log, peer, refusalf(reason, "a test"))
		return strings.Count(logged.String(), "\n")
	}
	require.Equal(t, 1, linesAfter("a", reasonGarbage))
	require.Equal(t, 1, linesAfter("a", reasonGarbage))
	require.Equal(t, 2, linesAfter("a", reasonHTTP))
	require.Equal(t, 3, linesAfter("b", reasonGarbage))
	for i := range 3 * maxLogKeys {
		linesAfter(strconv.Itoa(i), reasonGarbage)
	}
	require.Equal(t, maxLogKeys+1, linesAfter("c", reasonGarbage), "all further peers share one line")
}

func TestLimits(t *testing.T) {
	t.Parallel()
	require.NoError(t, DefaultLimits().Validate())
	err := Limits{}.Validate()
	for _, name := range []string{"Calls", "Pending", "Handshake", "Quiet", "Answer", "Connections", "Held"} {
		require.ErrorContains(t, err, "limit "+name+" must be")
	}
}

func TestIdleWriterFreesLargeBuffers(t *testing.T) {
	t.Parallel()
	w := &frameWriter{spare: make([]byte, 0, 1<<20), pending: make([]byte, 0, 1<<20)}
	w.shrinkBuffers()
	require.Zero(t, cap(w.spare)+cap(w.pending))
	w = &frameWriter{spare: make([]byte, 0, 1<<10), pending: make([]byte, 10, 1<<20)}
	w.shrinkBuffers()
	require.Equal(t, 1<<10, cap(w.spare))
	require.Len(t, w.pending, 10)
}
