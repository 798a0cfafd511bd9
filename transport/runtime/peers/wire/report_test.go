package wire_test

import (
	"bytes"
	"context"
	"strings"
	"testing"
	"time"

	"github.com/fxamacker/cbor/v2"
	"github.com/stretchr/testify/require"

	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/calls/calltree"
	"holon/transport/runtime/peers/wire"
	"holon/transport/runtime/testkit/formatstest"
	"holon/transport/status"
)

func TestReportComesWithEveryKindOfResponse(t *testing.T) {
	t.Parallel()
	h := start(t, func(_ context.Context, r *wire.Request, reply *bytes.Buffer) error {
		if r.Measured {
			r.Report = r.Body
		}
		switch r.Method {
		case "large":
			reply.Write(make([]byte, 3*wire.MaxPayload))
		case "fails":
			return status.New(status.NotFound, "", "no")
		}
		return nil
	})
	c, _ := dial(t, h.addr)
	for _, method := range []string{"small", "large", "fails"} {
		for size, want := range map[int]int{0: 0, 3: 3, calltree.MaxReport: calltree.MaxReport, wire.MaxPayload + 1: 0} {
			r := wire.Request{Method: method, Measured: true, Body: make([]byte, size), Report: []byte("of an earlier attempt")}
			err := c.Call(t.Context(), &r, func([]byte) error { return nil })
			require.Equal(t, method == "fails", err != nil, "%v", err)
			require.Len(t, r.Report, want, method)
		}
	}
}

func readReport(report []byte) callctx.Branch {
	b := callctx.Branch{Call: callctx.Call{Took: time.Second}}
	calltree.ApplyReport(&b, report)
	return b
}

// TestFirstReport reads a measured call and its report as the first release with a meter sends them.
func TestFirstReport(t *testing.T) {
	t.Parallel()
	kept := formatstest.LoadMessagesOfRelease(t, "meter")
	kind, id, report, err := wire.NewReader(bytes.NewReader(kept["report"])).Next()
	require.NoError(t, err)
	require.Equal(t, []any{wire.Kind(129), uint64(1)}, []any{kind, id})
	require.Equal(t, callctx.Branch{Call: callctx.Call{Took: time.Second}, Served: 900, Inside: callctx.Tree{More: 2, Calls: []callctx.Branch{{
		Call: callctx.Call{Method: "user.get", Place: "remote", Start: 100, Took: 500, Code: "busy", Caller: "order"},
		Site: "place.go:7", Goroutine: 9, Served: 300, Unavailable: true, Unseen: true, Again: 2, Inside: callctx.Tree{More: 1},
	}}}}, readReport(report))

	peer := rawDialWithHandshake(t, start(t, func(_ context.Context, r *wire.Request, _ *bytes.Buffer) error {
		if r.Measured {
			r.Report = report
		}
		return nil
	}).addr)
	peer.send(kept["call"])
	require.Equal(t, report, peer.expect(kind, 1))
	peer.expect(wire.KindReply, 1)
}

func TestInvalidReportCountsAsNone(t *testing.T) {
	t.Parallel()
	type fields = map[string]any
	encode := func(call fields) []byte {
		report, err := cbor.Marshal(fields{"calls": []fields{call}})
		require.NoError(t, err)
		return append([]byte{5}, report...)
	}
	require.False(t, readReport(encode(fields{"method": "user.get", "of_a_later_release": 1})).Unseen)
	for name, report := range map[string][]byte{
		"none":              nil,
		"cut":               encode(fields{"method": "user.get"})[:9],
		"negative time":     encode(fields{"took_ns": -1}),
		"uncounted repeats": encode(fields{"again": 1}),
		"huge count":        encode(fields{"inside": fields{"more": 1 << 62}}),
		"escape sequence":   encode(fields{"site": "\x1b[2J"}),
		"reversed text":     encode(fields{"code": "\u202eko"}),
		"long text":         encode(fields{"method": strings.Repeat("x", 2000)}),
	} {
		require.Equal(t, callctx.Branch{Call: callctx.Call{Took: time.Second}, Served: time.Second, Unseen: true}, readReport(report), name)
	}
}

func FuzzReport(f *testing.F) {
	for _, tree := range []callctx.Tree{{}, {More: 3, Calls: []callctx.Branch{{Again: 3, Inside: callctx.Tree{Calls: make([]callctx.Branch, 2)}}}}} {
		report, err := cbor.Marshal(tree)
		require.NoError(f, err)
		f.Add(append([]byte{5}, report...))
	}
	f.Fuzz(func(t *testing.T, report []byte) {
		b := readReport(report)
		require.True(t, b.Served >= 0 && b.Served <= b.Took, "served for %s", b.Served)
		_, journal := callctx.WithJournal(t.Context(), time.Now())
		journal.Measure()
		journal.Add(time.Now(), b)
		tree := journal.End()
		require.Equal(t, 1+b.Inside.Count(), tree.Count())
		require.True(t, tree.Depth() >= 1 && tree.Depth() <= tree.Count(), "%d calls, %d in a row", tree.Count(), tree.Depth())
	})
}
