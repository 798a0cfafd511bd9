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

// headerFields has the fields of a HEADERS frame, as alternating names and values.
type headerFields []string

// add appends fields, even if a field of the same name exists.
func (f headerFields) add(more ...string) headerFields { return slices.Concat(f, more) }

// set replaces the value of an existing field.
func (f headerFields) set(name, value string) headerFields {
	f = slices.Clone(f)
	f[slices.Index(f, name)+1] = value
	return f
}

func (f headerFields) without(name string) headerFields {
	i := slices.Index(f, name)
	return slices.Concat(f[:i], f[i+2:])
}

// frameClient writes raw HTTP/2 frames, including invalid ones, for one stream at a time. It ignores write errors: the gateway may
// close the connection at any time, and the next read reports that.
type frameClient struct {
	conn    net.Conn
	framer  *http2.Framer
	block   bytes.Buffer
	encoder *hpack.Encoder
	stream  uint32
	// gotGoAway is true after the gateway has sent GOAWAY.
	gotGoAway bool
}

func dialFrames(t *testing.T, g *gateway) *frameClient {
	t.Helper()
	conn, err := net.Dial("tcp", g.addr)
	require.NoError(t, err)
	if g.tlsMode == withTLS {
		settings := testCertificate.clientConfig()
		settings.ServerName, settings.NextProtos = "127.0.0.1", []string{"h2"}
		conn = tls.Client(conn, settings)
	}
	require.NoError(t, conn.SetDeadline(time.Now().Add(waitTimeout)))
	c := &frameClient{conn: conn, framer: http2.NewFramer(conn, conn)}
	c.encoder, c.framer.ReadMetaHeaders = hpack.NewEncoder(&c.block), hpack.NewDecoder(4096, nil)
	t.Cleanup(func() { _ = conn.Close() })
	_, err = io.WriteString(conn, http2.ClientPreface)
	require.NoError(t, err)
	require.NoError(t, c.framer.WriteSettings())
	return c
}

// openStream begins the next stream.
func (c *frameClient) openStream(f headerFields, end bool) {
	c.stream = (c.stream + 1) | 1
	c.writeHeaders(f, end)
}

func (c *frameClient) writeHeaders(f headerFields, end bool) {
	c.block.Reset()
	for pair := range slices.Chunk(f, 2) {
		_ = c.encoder.WriteField(hpack.HeaderField{Name: pair[0], Value: pair[1]})
	}
	_ = c.framer.WriteHeaders(http2.HeadersFrameParam{StreamID: c.stream, BlockFragment: c.block.Bytes(), EndHeaders: true, EndStream: end})
}

func (c *frameClient) writeData(text string, end bool) {
	_ = c.framer.WriteData(c.stream, end, []byte(text))
}

func (c *frameClient) resetStream(code http2.ErrCode) { _ = c.framer.WriteRSTStream(c.stream, code) }

// readResponse returns the status and the X-Case header of the final response. The status is empty if the gateway resets the stream or
// the connection.
func (c *frameClient) readResponse(t *testing.T) (status, id string) {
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
			if c.gotGoAway = true; f.ErrCode != http2.ErrCodeNo || f.LastStreamID < c.stream {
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
