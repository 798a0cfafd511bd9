package wire

import (
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/testkit/formatstest"
	"holon/transport/status"
)

// TestFirstRelease reads what nodes of release 0.1 send.
func TestFirstRelease(t *testing.T) {
	t.Parallel()
	kept := formatstest.LoadMessagesOfRelease(t, "0.1")
	payload := func(name string, from int, want frameKind, id uint64) []byte {
		k, got, size := parseFrameHead(kept[name][from:])
		require.Equal(t, []any{want, id}, []any{k, got})
		require.Len(t, kept[name], from+frameHeadSize+size)
		return kept[name][from+frameHeadSize:]
	}
	require.Equal(t, magic, string(kept["opening"][:len(magic)]))
	h, v, err := parseHello(payload("opening", len(magic), kindHello, 0))
	require.NoError(t, err)
	require.True(t, supportedVersions.overlaps(v))
	require.Equal(t, Hello{Cluster: "c1", Node: "n1", Boot: "b1", Modules: []Module{
		{Name: "order", Major: 1, Methods: []string{"order.get", "order.place"}}, {Name: "user", Major: 2, Methods: []string{"user.get"}},
	}}, h)

	header, body, err := cutCallHeader(payload("call", 0, kindCall, 1))
	require.NoError(t, err)
	require.Equal(t, "body", string(body))
	var r Request
	timeLeft, err := parseCallHeader(header, &r, newStringInterner())
	require.NoError(t, err)
	require.Equal(t, 1500*time.Millisecond, timeLeft)
	require.Equal(t, Request{
		Method: "order.place", Caller: "gateway", Idempotent: true,
		Principal: contract.Principal{Subject: "u1", Roles: []string{"admin"}, Scopes: []string{"module:order"}, Key: "k1"},
		Trace: trace.NewSpanContext(trace.SpanContextConfig{
			TraceID: trace.TraceID{1, 2}, SpanID: trace.SpanID{3}, TraceFlags: trace.FlagsSampled, Remote: r.Trace.IsRemote(),
		}),
	}, r)

	e, _, err := parseError(payload("error", 0, kindError, 1))
	require.NoError(t, err)
	require.Equal(t, status.New(status.Conflict, "email_taken", "taken").With("hint", "log in"), e)
}

// TestFieldsOfOtherReleases reads the two fields with which nodes find out that their releases differ in a method's types.
func TestFieldsOfOtherReleases(t *testing.T) {
	t.Parallel()
	m, err := parseModule([]byte("\x01\x04user\x04\x108e7ed8845237d39d"))
	require.NoError(t, err)
	require.Equal(t, Module{Name: "user", Digest: "8e7ed8845237d39d"}, m)

	var r Request
	_, err = parseCallHeader([]byte("\x01\x08user.get\x10\x02{}"), &r, newStringInterner())
	require.NoError(t, err)
	require.Equal(t, Request{Method: "user.get", Fields: "{}"}, r)
}

func TestFormatOfContextValues(t *testing.T) {
	t.Parallel()
	var r Request
	_, err := parseCallHeader([]byte("\x01\x08user.get\x11\x08tenant=7\x12\x09plan=gold"), &r, newStringInterner())
	require.NoError(t, err)
	require.Equal(t, Request{Method: "user.get", Values: "tenant=7", Baggage: "plan=gold"}, r)
}

func TestFormatOfKeyOrigin(t *testing.T) {
	t.Parallel()
	var r Request
	_, err := parseCallHeader([]byte("\x01\x08user.get\x13\x03abc"), &r, newStringInterner())
	require.NoError(t, err)
	require.Equal(t, Request{Method: "user.get", KeyOrigin: "abc"}, r)
}
