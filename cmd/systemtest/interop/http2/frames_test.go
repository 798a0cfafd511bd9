package http2_test

import (
	"bytes"
	"crypto/tls"
	"io"
	"net"
	"slices"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
	"golang.org/x/net/http2"
	"golang.org/x/net/http2/hpack"
)

// fields are the names and values of a HEADERS frame, in turns.
type fields []string

// add appends fields, also those that are there already.
func (f fields) add(more ...string) fields { return slices.Concat(f, more) }

// set replaces the value of a field that is there.
func (f fields) set(name, value string) fields {
	f = slices.Clone(f)
	f[slices.Index(f, name)+1] = value
	return f
}

func (f fields) without(name string) fields {
	i := slices.Index(f, name)
	return slices.Concat(f[:i], f[i+2:])
}

// frameClient writes HTTP/2 frames that no HTTP client would write, for one stream at a time. It ignores errors of writes: the
// gateway may close the connection at any time, and the next read shows that.
type frameClient struct {
	conn    net.Conn
	framer  *http2.Framer
	block   bytes.Buffer
	encoder *hpack.Encoder
	stream  uint32
	// gone says that the gateway has sent GOAWAY.
	gone bool
}

func dialFrames(t *testing.T, g *gateway) *frameClient {
	t.Helper()
	conn, err := net.Dial("tcp", g.addr)
	require.NoError(t, err)
	if g.security == withTLS {
		settings := certificate.client()
		settings.ServerName, settings.NextProtos = "127.0.0.1", []string{"h2"}
		conn = tls.Client(conn, settings)
	}
	require.NoError(t, conn.SetDeadline(time.Now().Add(limit)))
	c := &frameClient{conn: conn, framer: http2.NewFramer(conn, conn)}
	c.encoder, c.framer.ReadMetaHeaders = hpack.NewEncoder(&c.block), hpack.NewDecoder(4096, nil)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = io.WriteString(conn, http2.ClientPreface)
	require.NoError(t, err)
	require.NoError(t, c.framer.WriteSettings())
	return c
}

// open begins the next stream.
func (c *frameClient) open(f fields, end bool) {
	c.stream = (c.stream + 1) | 1
	c.headers(f, end)
}

func (c *frameClient) headers(f fields, end bool) {
	c.block.Reset()
	for pair := range slices.Chunk(f, 2) {
		_ = c.encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]})
	}
	_ = c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: c.stream, BlockFragment: c.block.Bytes(), EndHeaders: true, EndStream: end})
}

func (c *frameClient) data(text string, end bool) {
	_ = c.framer.WriteData(c.stream, end, []byte(text))
}

func (c *frameClient) reset(code http2.ErrCode) { _ = c.framer.WriteRSTStream(c.stream, code) }

// response returns the status and the X-Case header of the final response. The status is empty if the gateway resets the stream or
// the connection.
func (c *frameClient) response(t *testing.T) (status, id string) {
	t.Helper()
	for {
		frame, err := c.framer.ReadFrame()
		require.NoError(t, err, "neither a response, nor a reset, nor GOAWAY")
		switch f := frame.(type) {
		case *http2.SettingsFrame:
			if !f.IsAck() {
				_ = c.framer.WriteSettingsAck()
			}
		case *http2.GoAwayFrame:
			if c.gone = true; f.ErrCode != http2.ErrCodeNo || f.LastStreamID < c.stream {
				return "", ""
			}
		case *http2.RSTStreamFrame:
			if f.StreamID == c.stream {
				return "", ""
			}
		case *http2.MetaHeadersFrame:
			if status = f.PseudoValue("status"); f.StreamID == c.stream && status >= "200" {
				if i := slices.IndexFunc(f.Fields, func(h hpack.HeaderField) bool { return h.Name == "x-case" }); i >= 0 {
					id = f.Fields[i].Value
				}
				return status, id
			}
		}
	}
}
