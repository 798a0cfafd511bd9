package httpapi_test

import (
	"bytes"
	"net/http"
	"strconv"
	"testing"
	"testing/synctest"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"

	"holon/transport/runtime/http/httpapi"
)

// frameClient is a client of HTTP/2 that sends the frames a test wants, and no others.
type frameClient struct {
	*client
	*http2.Framer
	next   uint32
	events chan frameEvent
	// pings receives the data of the server's pings. The client responds only if the test does.
	pings chan [8]byte
}

// frameEvent is the content of a received frame.
type frameEvent struct {
	stream uint32
	status int
	header http.Header
	body   string
	// ended and reset concern a stream. goneAway has the last stream that a GOAWAY names.
	ended, reset bool
	goneAway     *uint32
}

func clearHTTP2(p *httpapi.Params) { p.Limits.HTTP2 = httpapi.HTTP2Always }

// dial2 connects by HTTP/2 within a bubble.
func (p *pipes) dial2(t *testing.T, settings ...http2.Setting) *frameClient {
	t.Helper()
	return newFrameClient(t, p.dial(t), settings...)
}

func newFrameClient(t *testing.T, c *client, settings ...http2.Setting) *frameClient {
	t.Helper()
	f := newDeafFrameClient(t, c, settings...)
	go f.listen() // the bubble waits for it
	synctest.Wait()
	return f
}

// newDeafFrameClient returns a client that reads nothing until listen runs.
func newDeafFrameClient(t *testing.T, c *client, settings ...http2.Setting) *frameClient {
	t.Helper()
	f := &frameClient{client: c, Framer: http2.NewFramer(c, c.in), next: 1, events: make(chan frameEvent, 1000), pings: make(chan [8]byte, 1000)}
	f.ReadMetaHeaders = hpack.NewDecoder(4096, nil)
	c.send(http2.ClientPreface)
	require.NoError(t, f.WriteSettings(settings...))
	return f
}

func (f *frameClient) listen() {
	defer close(f.events)
	for {
		frame, err := f.ReadFrame()
		if err != nil {
			return
		}
		h := frameEvent{stream: frame.Header().StreamID}
		switch frame := frame.(type) {
		case *http2.MetaHeadersFrame:
			h.status, _ = strconv.Atoi(frame.PseudoValue("status"))
			h.ended, h.header = frame.StreamEnded(), make(http.Header)
			for _, field := range frame.RegularFields() {
				h.header.Add(field.Name, field.Value)
			}
		case *http2.DataFrame:
			h.body, h.ended = string(frame.Data()), frame.StreamEnded()
		case *http2.RSTStreamFrame:
			if h.reset = frame.ErrCode != http2.ErrCodeNo; !h.reset {
				continue
			}
		case *http2.GoAwayFrame:
			h.goneAway = &frame.LastStreamID
		case *http2.PingFrame:
			if !frame.IsAck() {
				f.pings <- frame.Data
			}
			continue
		default:
			continue
		}
		f.events <- h
	}
}

// begin sends the head of a request. Headers are names and values in turn; a POST has a body to come.
func (f *frameClient) begin(method, path string, headers ...string) uint32 {
	f.t.Helper()
	if len(headers) == 0 || headers[0] != ":authority" {
		headers = append([]string{":authority", "x"}, headers...)
	}
	headers = append([]string{":method", method, ":scheme", "http", ":path", path}, headers...)
	var block bytes.Buffer
	encoder := hpack.NewEncoder(&block)
	for i := 0; i < len(headers); i += 2 {
		require.NoError(f.t, encoder.WriteField(hpack.HeaderField{Name: headers[i], Value: headers[i+1], Sensitive: true}))
	}
	id := f.next
	f.next += 2
	first := block.Next(16 << 10)
	require.NoError(f.t, f.WriteHeaders(http2.HeadersFrameParam{StreamID: id, BlockFragment: first, EndStream: method != "POST", EndHeaders: block.Len() == 0}))
	for block.Len() > 0 {
		piece := block.Next(16 << 10)
		require.NoError(f.t, f.WriteContinuation(id, block.Len() == 0, piece))
	}
	return id
}

// readResponse collects the frames of a stream until it ends. No frame for another stream may arrive meanwhile.
func (f *frameClient) readResponse(id uint32) (all frameEvent) {
	f.t.Helper()
	for h := range f.events {
		if h.goneAway != nil {
			all.goneAway = h.goneAway
			continue
		}
		require.Equal(f.t, id, h.stream)
		if h.status != 0 {
			all.status, all.header = h.status, h.header
		}
		all.body += h.body
		if all.ended, all.reset = h.ended, h.reset; h.ended || h.reset {
			return all
		}
	}
	require.Fail(f.t, "the connection has ended")
	return all
}

func (f *frameClient) roundTrip(method, path string, headers ...string) frameEvent {
	f.t.Helper()
	return f.readResponse(f.begin(method, path, headers...))
}

// awaitClose waits for the end of the connection.
func (f *frameClient) awaitClose() {
	for range f.events { //nolint:revive // what comes before does not matter
	}
}
