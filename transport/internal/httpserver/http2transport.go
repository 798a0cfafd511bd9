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
	// initialWindow is every window of HTTP/2 until the client says otherwise.
	initialWindow = 65535
	// maxConnWriteStall is for how long a client may read nothing of its connection. The streams' own time ends first, so that they are counted.
	maxConnWriteStall = MaxResponseStall + 2*time.Second
	// gracefulGoAway is a GOAWAY frame without an error and with the highest stream number. It tells the client to begin no more requests,
	// and refuses none that is on its way (RFC 9113, section 6.8). net/http's own GOAWAY drops those.
	gracefulGoAway = "\x00\x00\x08\x07\x00\x00\x00\x00\x00" + "\x7f\xff\xff\xff\x00\x00\x00\x00"
)

// http2Transport carries the bytes of an HTTP/2 connection, and does what net/http has no setting for: it gives headers a deadline, knows how
// much the client is ready to take, and says goodbye without losing a request.
type http2Transport struct {
	conn *conn

	// in saves net/http two reads for each frame.
	in *bufio.Reader
	// buffered is what was read before the connection was known to be HTTP/2.
	buffered []byte
	received frameScanner
	// timedBlock is the header block that the read deadline is for, plus one; 0 for none.
	timedBlock uint64

	writeMu     sync.Mutex
	sent        frameScanner
	writeBudget timeBudget

	// goAwayDue says that the client is to be told to go.
	goAwayDue atomic.Bool
	// granted and spent are what the connection's window was given and what was sent; window is what each stream begins with.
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

// receive reads from the client.
func (t *http2Transport) receive(p []byte) (n int, err error) {
	if len(t.buffered) > 0 {
		n = copy(p, t.buffered)
		t.buffered = t.buffered[n:]
	} else {
		t.updateHeaderDeadline()
		if n, err = t.conn.Conn.Read(p); errors.Is(err, os.ErrDeadlineExceeded) {
			t.conn.exchange.fail(SlowHeaders)
		}
	}
	t.received.scan(p[:n])
	t.granted.Store(t.received.granted)
	t.window.Store(t.received.window)
	return n, err
}

// updateHeaderDeadline sets a deadline when a header block has to be waited for, and takes it off afterwards. No stream can go on meanwhile.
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
	_ = t.conn.Conn.SetReadDeadline(until) // the read says so
}

// send writes frames of net/http, and the farewell after them if it is due.
func (t *http2Transport) send(p []byte) (int, error) {
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	n, err := t.write(p)
	if err == nil {
		err = t.sendGoAwayIfDue()
	}
	return n, err
}

// goAway tells the client to go, now or when the frame that is being written has ended.
func (t *http2Transport) goAway() {
	t.goAwayDue.Store(true)
	t.writeMu.Lock()
	defer t.writeMu.Unlock()
	if t.sendGoAwayIfDue() != nil {
		_ = t.conn.Conn.Close() // half a frame may be out; net/http finds it closed
	}
}

func (t *http2Transport) sendGoAwayIfDue() error {
	if !t.goAwayDue.Load() || t.sent.sawGoAway || !t.sent.atFrameBoundary() {
		return nil
	}
	_, err := t.write([]byte(gracefulGoAway))
	return err
}

func (t *http2Transport) write(p []byte) (int, error) {
	if until, changed := t.writeBudget.deadline(time.Now()); changed {
		_ = t.conn.Conn.SetWriteDeadline(until) // the write says so
	}
	t.sent.scan(p)
	t.dataSent.Store(t.sent.dataBytes)
	return t.conn.Conn.Write(p)
}

// fitsWindows reports whether the client's windows have room for an answer of total bytes, of which the last are unsent.
func (t *http2Transport) fitsWindows(total, unsent int64) bool {
	return total <= t.window.Load() && unsent <= initialWindow+t.granted.Load()-t.dataSent.Load()
}

const frameHeaderSize = 9

// frameScanner follows the frames of one direction of an HTTP/2 connection, in whatever pieces they pass. It judges nothing: net/http does.
type frameScanner struct {
	// remaining is how many bytes of the present frame's payload are still to come, or of the preface.
	remaining int
	// kind and stream are of the present frame.
	kind   http2.FrameType
	stream uint32
	// buf collects a frame header, or an item of a payload that is read; has is how much of it there is.
	buf    [frameHeaderSize]byte
	bufLen int
	// continued says that a header block goes on in another frame.
	continued bool

	// frameCount is the number of frames that have begun, blocks that of header blocks.
	frameCount, headerBlocks uint64
	// dataBytes is the bytes of all DATA frames, granted the sum of all increments of the connection's window.
	dataBytes, granted int64
	// window is the initial window of streams, where a SETTINGS frame has named one.
	window int64
	// sawGoAway says that there was a GOAWAY frame.
	sawGoAway bool
}

// atFrameBoundary reports whether another frame could be put in here.
func (f *frameScanner) atFrameBoundary() bool {
	return f.frameCount > 0 && f.remaining == 0 && f.bufLen == 0 && !f.continued
}

// inHeaderBlock reports whether the preface, or a header block, has begun and not ended.
func (f *frameScanner) inHeaderBlock() bool {
	return f.frameCount == 0 || f.continued || f.remaining > 0 && (f.frameCount == 1 || f.kind == http2.FrameHeaders || f.kind == http2.FrameContinuation)
}

// scan reads on.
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
		if size := f.itemSize(); size > 0 {
			n = copy(f.buf[f.bufLen:size], p[:n])
			if f.bufLen += n; f.bufLen == size {
				f.parseItem()
			}
		}
		if p, f.remaining = p[n:], f.remaining-n; f.remaining == 0 {
			f.bufLen = 0
		}
	}
}

// parseHeader takes a frame header.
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

// itemSize is the size of the items in the present payload, 0 where it is passed over.
func (f *frameScanner) itemSize() int {
	switch {
	case f.kind == http2.FrameSettings:
		return 6
	case f.kind == http2.FrameWindowUpdate && f.stream == 0:
		return 4
	default:
		return 0
	}
}

// parseItem takes a setting or an increment.
func (f *frameScanner) parseItem() {
	f.bufLen = 0
	if f.kind == http2.FrameWindowUpdate {
		f.granted += int64(binary.BigEndian.Uint32(f.buf[:]) &^ (1 << 31))
	} else if http2.SettingID(binary.BigEndian.Uint16(f.buf[:])) == http2.SettingInitialWindowSize {
		f.window = int64(binary.BigEndian.Uint32(f.buf[2:]))
	}
}
