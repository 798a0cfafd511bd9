package httpserver

import (
	"bufio"
	"encoding/binary"
	"errors"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/net/http2"
)

const (
	// initialWindow is the size of every HTTP/2 flow-control window until the client changes it.
	initialWindow = 65535
	// maxConnWriteStall is how long a client may read no byte of its connection. It is longer than MaxResponseStall, so that the
	// streams time out first and are counted.
	maxConnWriteStall = MaxResponseStall + 2*time.Second
	// gracefulGoAway is a GOAWAY frame with no error and the highest stream number. It stops the client from starting requests, but
	// refuses none that are already on their way (RFC 9113, section 6.8). net/http's own GOAWAY drops those requests.
	gracefulGoAway = "\x00\x00\x08\x07\x00\x00\x00\x00\x00" + "\x7f\xff\xff\xff\x00\x00\x00\x00"
)

// http2Transport reads and writes the bytes of an HTTP/2 connection. It follows the frames for three things that net/http has no
// setting for: a deadline for headers, tracking the client's flow-control windows, and a GOAWAY that loses no request.
type http2Transport struct {
	conn *conn

	// in buffers the reads, since net/http reads twice for each frame.
	in *bufio.Reader
	// buffered holds the bytes that were read before the switch to HTTP/2.
	buffered []byte
	received frameScanner
	// timedBlock identifies the request headers that are still arriving under a read deadline. It is the sequence number of their
	// HTTP/2 header block, plus 1. It is 0 if no deadline is set.
	timedBlock uint64

	writeMu     sync.Mutex
	sent        frameScanner
	writeBudget clientTimeBudget

	// goAwayDue is true once the client should get a GOAWAY frame, which stops it from starting requests.
	goAwayDue atomic.Bool
	// These fields track the client's flow control. granted is the sum of its increments of the connection window, and dataSent is how
	// much of that window was used. window is the initial window of each stream. They are copied from the frame scanners, so that
	// streams can read them without a lock.
	granted, dataSent, window atomic.Int64
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func newHTTP2Transport(c *conn, buffered []byte) *http2Transport {
	l := &http2Transport{conn: c, buffered: buffered, received: frameScanner{remaining: len(preface), window: initialWindow}}
	l.in = bufio.NewReader(readerFunc(l.receive))
	l.writeBudget.reset(maxConnWriteStall)
	return l
}

// receive reads from the client, and scans the frames.
func (t *http2Transport) receive(p []byte) (n int, err error) {
	if len(t.buffered) > 0 {
		n = copy(p, t.buffered)
		t.buffered = t.buffered[n:]
	} else {
		t.updateHeaderDeadline()
		if n, err = t.conn.Conn.Read(p); errors.Is(err, os.ErrDeadlineExceeded) {
			t.conn.exchange.recordFailure(SlowHeaders)
		}
	}
	t.received.scan(p[:n])
	t.granted.Store(t.received.granted)
	t.window.Store(t.received.window)
	return n, err
}

// updateHeaderDeadline sets a read deadline while a header block is incomplete, and clears it afterwards. An incomplete header block
// stalls all streams of the connection.
func (t *http2Transport) updateHeaderDeadline() {
	var block uint64
	if t.received.inHeaderBlock() && t.conn.server.limits.ReadHeaderTimeout > 0 {
		block = t.received.headerBlocks + 1
	}
	if block == t.timedBlock {
		return
	}
	var until time.Time
	if t.timedBlock = block; block != 0 {
		until = time.Now().Add(t.conn.server.limits.ReadHeaderTimeout)
	}
	_ = t.conn.Conn.SetReadDeadline(until) // the next read reports any error
}

// send writes net/http's frames to the client. If a GOAWAY frame is waiting to be sent, it follows them.
func (t *http2Transport) send(p []byte) (int, error) {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	n, err := t.write(p)
	if err == nil {
		err = t.sendGoAwayIfDue()
	}
	return n, err
}

// goAway sends a GOAWAY frame that stops new requests and refuses none. If another frame is partly written, the GOAWAY follows that
// frame.
func (t *http2Transport) goAway() {
	t.goAwayDue.Store(true)
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	if t.sendGoAwayIfDue() != nil {
		_ = t.conn.Conn.Close() // a partial frame may have been sent; net/http notices the closed connection
	}
}

// sendGoAwayIfDue writes the GOAWAY frame that goAway has requested. It does nothing if a GOAWAY was already sent, or while another
// frame is partly written. The caller holds writeMu.
func (t *http2Transport) sendGoAwayIfDue() error {
	if !t.goAwayDue.Load() || t.sent.sawGoAway || !t.sent.atFrameBoundary() {
		return nil
	}
	_, err := t.write([]byte(gracefulGoAway))
	return err
}

func (t *http2Transport) write(p []byte) (int, error) {
	if until, changed := t.writeBudget.deadline(time.Now()); changed {
		_ = t.conn.Conn.SetWriteDeadline(until) // the write reports any error
	}
	t.sent.scan(p)
	t.dataSent.Store(t.sent.dataBytes)
	return t.conn.Conn.Write(p)
}

// fitsFlowControlWindows reports whether HTTP/2 flow control lets a response be sent without waiting. Its total bytes must fit the
// stream's initial window, and its unsent bytes the connection's window.
func (t *http2Transport) fitsFlowControlWindows(total, unsent int64) bool {
	return total <= t.window.Load() && unsent <= initialWindow+t.granted.Load()-t.dataSent.Load()
}

const frameHeaderSize = 9

// frameScanner follows the frames in one direction of an HTTP/2 connection, however the bytes are split. It validates nothing, because
// net/http does.
type frameScanner struct {
	// remaining is how many bytes of the current frame's payload, or of the preface, are still to come.
	remaining int
	// kind and stream describe the current frame.
	kind   http2.FrameType
	stream uint32
	// buf collects a frame header, a setting or a window increment, which may arrive in pieces. bufLen is how many bytes it holds.
	buf    [frameHeaderSize]byte
	bufLen int
	// continued is true if a header block continues in another frame.
	continued bool

	// frameCount and headerBlocks count the frames and the header blocks that have begun.
	frameCount, headerBlocks uint64
	// dataBytes is the total size of all DATA frames. granted is the sum of all increments of the connection's window.
	dataBytes, granted int64
	// window is the initial window of streams. A SETTINGS frame changes it.
	window int64
	// sawGoAway is true after a GOAWAY frame.
	sawGoAway bool
}

// atFrameBoundary reports whether another frame can be inserted at this point.
func (f *frameScanner) atFrameBoundary() bool {
	return f.frameCount > 0 && f.remaining == 0 && f.bufLen == 0 && !f.continued
}

// inHeaderBlock reports whether the scanner is in the middle of the HTTP/2 connection preface, or of a request's or response's
// headers.
func (f *frameScanner) inHeaderBlock() bool {
	return f.frameCount == 0 || f.continued || f.remaining > 0 && (f.frameCount == 1 || f.kind == http2.FrameHeaders || f.kind == http2.FrameContinuation)
}

// scan takes the next bytes of the connection, and updates the scanner's position in the sequence of frames.
func (f *frameScanner) scan(p []byte) {
	for len(p) > 0 {
		if f.remaining == 0 {
			n := copy(f.buf[f.bufLen:], p)
			if p, f.bufLen = p[n:], f.bufLen+n; f.bufLen == frameHeaderSize {
				f.parseHeader()
			}
			continue
		}
		n := min(f.remaining, len(p))
		if size := f.payloadItemSize(); size > 0 {
			n = copy(f.buf[f.bufLen:size], p[:n])
			if f.bufLen += n; f.bufLen == size {
				f.parseSettingOrIncrement()
			}
		}
		if p, f.remaining = p[n:], f.remaining-n; f.remaining == 0 {
			f.bufLen = 0
		}
	}
}

// parseHeader processes the complete frame header in buf.
func (f *frameScanner) parseHeader() {
	h := &f.buf
	f.remaining, f.kind = int(h[0])<<16|int(h[1])<<8|int(h[2]), http2.FrameType(h[3])
	f.stream = binary.BigEndian.Uint32(h[5:]) &^ (1 << 31)
	f.bufLen = 0
	f.frameCount++
	switch f.kind {
	case http2.FrameData:
		f.dataBytes += int64(f.remaining)
	case http2.FrameHeaders:
		f.headerBlocks++
		fallthrough
	case http2.FrameContinuation:
		f.continued = !http2.Flags(h[4]).Has(http2.FlagHeadersEndHeaders)
	case http2.FrameGoAway:
		f.sawGoAway = true
	default:
	}
}

// payloadItemSize returns the size of one setting or window increment in the current frame. It returns 0 for a frame whose payload is
// skipped.
func (f *frameScanner) payloadItemSize() int {
	switch {
	case f.kind == http2.FrameSettings:
		return 6
	case f.kind == http2.FrameWindowUpdate && f.stream == 0:
		return 4
	default:
		return 0
	}
}

// parseSettingOrIncrement processes the complete setting or window increment in buf.
func (f *frameScanner) parseSettingOrIncrement() {
	f.bufLen = 0
	if f.kind == http2.FrameWindowUpdate {
		f.granted += int64(binary.BigEndian.Uint32(f.buf[:]) &^ (1 << 31))
	} else if http2.SettingID(binary.BigEndian.Uint16(f.buf[:])) == http2.SettingInitialWindowSize {
		f.window = int64(binary.BigEndian.Uint32(f.buf[2:]))
	}
}
