package wire

import (
	"bytes"
	"errors"
	"io"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"go.opentelemetry.io/otel/trace"

	"holon/transport/contract"
	"holon/transport/runtime/calls/callsize"
	"holon/transport/status"
)

// FuzzReader checks that the reader stops only at the end of the stream or with a counted reason, and returns only data from the
// input.
func FuzzReader(f *testing.F) {
	f.Add(appendFrame(nil, kindPing, 7, nil))
	f.Add(appendFrame(appendFrame(nil, kindCall, 1, []byte("message")), 200, 2, []byte("from tomorrow")))
	f.Add(appendFrameHead(nil, kindReply, 1, maxFramePayload+1))
	f.Add([]byte("GET / HTTP/1.1\r\n\r\n"))
	f.Fuzz(func(t *testing.T, stream []byte) {
		r := newFrameReader(bytes.NewReader(stream))
		arriving := make(partialMessages)
		timeLeft := len(stream)
		for {
			fr, err := r.next()
			if err != nil {
				_, counted := errors.AsType[*refusalError](err)
				require.True(t, counted || errors.Is(err, io.EOF) || errors.Is(err, io.ErrUnexpectedEOF), "%v", err)
				return
			}
			timeLeft -= frameHeadSize + len(fr.payload)
			require.GreaterOrEqual(t, timeLeft, 0)
			require.True(t, fr.kind < firstSkippableKind || fr.kind == kindReport, "kind %d", fr.kind)
			if fr.kind == kindChunk {
				fuzzChunk(fr, arriving)
			}
			require.LessOrEqual(t, len(arriving), maxChunkedMessages)
		}
	})
}

func fuzzChunk(fr frame, arriving partialMessages) {
	total, piece, err := parseChunk(fr.payload)
	if err != nil {
		return
	}
	m := arriving[fr.id]
	if m == nil {
		if m, err = arriving.startMessage(fr.id, total, total < 1<<16, time.Time{}); err != nil {
			return
		}
	}
	if m.appendChunk(total, piece) == nil && len(m.body) > m.total {
		panic("more than was announced")
	}
}

// FuzzHeader checks that a parsed header is unchanged after it is encoded and parsed again.
func FuzzHeader(f *testing.F) {
	f.Add(appendCallHeader(nil, fullRequest(), time.Second))
	f.Add(appendCallHeader(nil, &Request{Method: "user.get"}, noDeadline))
	f.Add([]byte("\x01\x03a.b\x06\x190000000000000000\x00\x00\x00\x00\x00\x00\x00\x000")) // a trace without a span
	f.Add(append(appendCallHeader(nil, &Request{Method: "user.get"}, 0), 99, 3, 1, 2, 3))
	f.Fuzz(func(t *testing.T, raw []byte) {
		var one, two Request
		timeLeft, err := parseCallHeader(raw, &one, newStringInterner())
		if err != nil {
			requireCounted(t, err)
			return
		}
		again, err := parseCallHeader(appendCallHeader(nil, &one, timeLeft), &two, newStringInterner())
		require.NoError(t, err)
		require.Equal(t, timeLeft, again)
		require.Equal(t, one, two)
	})
}

// FuzzHello does the same as FuzzHeader for a hello.
func FuzzHello(f *testing.F) {
	f.Add(appendHello(nil, Hello{}, supportedVersions))
	f.Add(appendHello(nil, Hello{Cluster: "c", Node: "n", Boot: "b", Modules: []Module{{"user", 2, []string{"user.get"}, "8e7ed8845237d39d"}, {}}, Release: "0.3.0"}, versionRange{1, 7}))
	f.Fuzz(func(t *testing.T, raw []byte) {
		one, version, err := parseHello(raw)
		if err != nil {
			requireCounted(t, err)
			return
		}
		two, again, err := parseHello(appendHello(nil, one, version))
		require.NoError(t, err)
		require.Equal(t, version, again)
		require.Equal(t, one, two)
	})
}

// FuzzFailure does the same as FuzzHeader for an error frame.
func FuzzFailure(f *testing.F) {
	f.Add(appendError(nil, status.New(status.Conflict, "email_taken", "taken").With("hint", "log in"), false))
	f.Add(appendError(nil, status.New(status.Unavailable, "", ""), true))
	f.Fuzz(func(t *testing.T, raw []byte) {
		one, notBegun, err := parseError(raw)
		if err != nil {
			requireCounted(t, err)
			return
		}
		require.True(t, one.Code.Known())
		if callsize.ShortenError(one) != one {
			return
		}
		two, again, err := parseError(appendError(nil, one, notBegun))
		require.NoError(t, err)
		require.Equal(t, notBegun, again)
		require.Equal(t, one, two)
	})
}

func requireCounted(t *testing.T, err error) {
	t.Helper()
	_, counted := errors.AsType[*refusalError](err)
	require.True(t, counted, "%v", err)
}

func fullRequest() *Request {
	state, err := trace.ParseTraceState("a=1,b=2")
	if err != nil {
		panic(err)
	}
	return &Request{
		Method: "user.get", Caller: "order", Idempotent: true,
		Principal: contract.Principal{
			Subject: "u1", Roles: []string{"admin", ""}, SignedInAt: time.Unix(1_800_000_000, 0).UTC(), HasSecondFactor: true,
		},
		Signature: contract.Signature{Text: "until\x00signature", WithSignIn: "second", By: "\x30\x82"},
		Trace: trace.NewSpanContext(trace.SpanContextConfig{
			TraceID: trace.TraceID{1}, SpanID: trace.SpanID{2}, TraceFlags: trace.FlagsSampled, TraceState: state, Remote: true,
		}),
	}
}
