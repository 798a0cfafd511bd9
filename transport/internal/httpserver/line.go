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
	// firstWindow is every window of HTTP/2 until the client says otherwise.
	firstWindow = 65535
	// lineRest is for how long a client may read nothing of its connection. The streams' own time ends first, so that they are counted.
	lineRest = AnswerRest + 2*time.Second
	// farewell is a GOAWAY frame without an error and with the highest stream number. It tells the client to begin no more requests,
	// and refuses none that is on its way (RFC 9113, section 6.8). net/http's own GOAWAY drops those.
	farewell = "\x00\x00\x08\x07\x00\x00\x00\x00\x00" + "\x7f\xff\xff\xff\x00\x00\x00\x00"
)

// line carries the bytes of an HTTP/2 connection, and does what net/http has no setting for: it gives headers a deadline, knows how
// much the client is ready to take, and says goodbye without losing a request.
type line struct {
	conn *conn

	// in saves net/http two reads for each frame.
	in *bufio.Reader
	// early is what was read before the connection was known to be HTTP/2.
	early    []byte
	received frames
	// timed is the header block that the read deadline is for, plus one; 0 for none.
	timed uint64

	writing sync.Mutex
	sent    frames
	reader  patience

	// leaving says that the client is to be told to go.
	leaving atomic.Bool
	// granted and spent are what the connection's window was given and what was sent; window is what each stream begins with.
	granted, spent, window atomic.Int64
}

type readerFunc func([]byte) (int, error)

func (f readerFunc) Read(p []byte) (int, error) { return f(p) }

func newLine(c *conn, early []byte) *line {
	l := &line{conn: c, early: early, received: frames{left: len(preface), window: firstWindow}}
	l.in = bufio.NewReader(readerFunc(l.receive))
	l.reader.begin(lineRest)
	return l
}

// receive reads from the client.
func (l *line) receive(p []byte) (n int, err error) {
	if len(l.early) > 0 {
		n = copy(p, l.early)
		l.early = l.early[n:]
	} else {
		l.timeHead()
		if n, err = l.conn.Conn.Read(p); errors.Is(err, os.ErrDeadlineExceeded) {
			l.conn.present.met(SlowHeaders)
		}
	}
	l.received.scan(p[:n])
	l.granted.Store(l.received.granted)
	l.window.Store(l.received.window)
	return n, err
}

// timeHead sets a deadline when a header block has to be waited for, and takes it off afterwards. No stream can go on meanwhile.
func (l *line) timeHead() {
	var block uint64
	if l.received.inHead() && l.conn.server.limits.ReadHeaderTimeout > 0 {
		block = l.received.blocks + 1
	}
	if block == l.timed {
		return
	}
	var until time.Time
	if l.timed = block; block != 0 {
		until = time.Now().Add(l.conn.server.limits.ReadHeaderTimeout)
	}
	_ = l.conn.Conn.SetReadDeadline(until) // the read says so
}

// send writes frames of net/http, and the farewell after them if it is due.
func (l *line) send(p []byte) (int, error) {
	l.writing.Lock()
	defer l.writing.Unlock()
	n, err := l.write(p)
	if err == nil {
		err = l.tell()
	}
	return n, err
}

// goAway tells the client to go, now or when the frame that is being written has ended.
func (l *line) goAway() {
	l.leaving.Store(true)
	l.writing.Lock()
	defer l.writing.Unlock()
	if l.tell() != nil {
		_ = l.conn.Conn.Close() // half a frame may be out; net/http finds it closed
	}
}

func (l *line) tell() error {
	if !l.leaving.Load() || l.sent.goneAway || !l.sent.between() {
		return nil
	}
	_, err := l.write([]byte(farewell))
	return err
}

func (l *line) write(p []byte) (int, error) {
	if until, moves := l.reader.deadline(time.Now()); moves {
		_ = l.conn.Conn.SetWriteDeadline(until) // the write says so
	}
	l.sent.scan(p)
	l.spent.Store(l.sent.data)
	return l.conn.Conn.Write(p)
}

// takes reports whether the client's windows have room for an answer of total bytes, of which the last are unsent.
func (l *line) takes(total, unsent int64) bool {
	return total <= l.window.Load() && unsent <= firstWindow+l.granted.Load()-l.spent.Load()
}

const frameHeaderSize = 9

// frames follows the frames of one direction of an HTTP/2 connection, in whatever pieces they pass. It judges nothing: net/http does.
type frames struct {
	// left is how many bytes of the present frame's payload are still to come, or of the preface.
	left int
	// kind and stream are of the present frame.
	kind   http2.FrameType
	stream uint32
	// part collects a frame header, or an item of a payload that is read; has is how much of it there is.
	part [frameHeaderSize]byte
	has  int
	// continued says that a header block goes on in another frame.
	continued bool

	// count is the number of frames that have begun, blocks that of header blocks.
	count, blocks uint64
	// data is the bytes of all DATA frames, granted the sum of all increments of the connection's window.
	data, granted int64
	// window is the initial window of streams, where a SETTINGS frame has named one.
	window int64
	// goneAway says that there was a GOAWAY frame.
	goneAway bool
}

// between reports whether another frame could be put in here.
func (f *frames) between() bool { return f.count > 0 && f.left == 0 && f.has == 0 && !f.continued }

// inHead reports whether the preface, or a header block, has begun and not ended.
func (f *frames) inHead() bool {
	return f.count == 0 || f.continued || f.left > 0 && (f.count == 1 || f.kind == http2.FrameHeaders || f.kind == http2.FrameContinuation)
}

// scan reads on.
func (f *frames) scan(p []byte) {
	for len(p) > 0 {
		if f.left == 0 {
			n := copy(f.part[f.has:], p)
			if p, f.has = p[n:], f.has+n; f.has == frameHeaderSize {
				f.begin()
			}
			continue
		}
		n := min(f.left, len(p))
		if size := f.itemSize(); size > 0 {
			n = copy(f.part[f.has:size], p[:n])
			if f.has += n; f.has == size {
				f.item()
			}
		}
		if p, f.left = p[n:], f.left-n; f.left == 0 {
			f.has = 0
		}
	}
}

// begin takes a frame header.
func (f *frames) begin() {
	h := &f.part
	f.left, f.kind = int(h[0])<<16|int(h[1])<<8|int(h[2]), http2.FrameType(h[3])
	f.stream = binary.BigEndian.Uint32(h[5:]) &^ (1 << 31)
	f.has = 0
	f.count++
	switch f.kind {
	case http2.FrameData:
		f.data += int64(f.left)
	case http2.FrameHeaders:
		f.blocks++
		fallthrough
	case http2.FrameContinuation:
		f.continued = !http2.Flags(h[4]).Has(http2.FlagHeadersEndHeaders)
	case http2.FrameGoAway:
		f.goneAway = true
	default:
	}
}

// itemSize is the size of the items in the present payload, 0 where it is passed over.
func (f *frames) itemSize() int {
	switch {
	case f.kind == http2.FrameSettings:
		return 6
	case f.kind == http2.FrameWindowUpdate && f.stream == 0:
		return 4
	default:
		return 0
	}
}

// item takes a setting or an increment.
func (f *frames) item() {
	f.has = 0
	if f.kind == http2.FrameWindowUpdate {
		f.granted += int64(binary.BigEndian.Uint32(f.part[:]) &^ (1 << 31))
	} else if http2.SettingID(binary.BigEndian.Uint16(f.part[:])) == http2.SettingInitialWindowSize {
		f.window = int64(binary.BigEndian.Uint32(f.part[2:]))
	}
}
