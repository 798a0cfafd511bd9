package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"time"
)

// kind says what a frame is.
type kind byte

const (
	kindHello   kind = 1
	kindCall    kind = 2
	kindReply   kind = 3
	kindError   kind = 4
	kindChunk   kind = 5
	kindCancel  kind = 6
	kindGoAway  kind = 7
	kindGoneAck kind = 8
	kindPing    kind = 9
	kindPong    kind = 10

	// kindSkippable and above may be missed by who does not know them.
	kindSkippable kind = 128
	kindReport    kind = 129
)

// headSize is the size of what every frame begins with.
const headSize = 4 + 1 + 8

// frame is one frame as it was read. The payload is the reader's and valid until the next one is read.
type frame struct {
	kind    kind
	id      uint64
	payload []byte
}

// appendHead appends the head of a frame whose payload has size bytes.
func appendHead(b []byte, k kind, id uint64, size int) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(size))
	b = append(b, byte(k))
	return binary.BigEndian.AppendUint64(b, id)
}

// appendFrame appends a whole frame.
func appendFrame(b []byte, k kind, id uint64, payload []byte) []byte {
	return append(appendHead(b, k, id, len(payload)), payload...)
}

// parseHead reads the headSize bytes of b.
func parseHead(b []byte) (k kind, id uint64, size int) {
	return kind(b[4]), binary.BigEndian.Uint64(b[5:]), int(binary.BigEndian.Uint32(b))
}

// reader takes frames off a stream. One read of the network may carry many of them.
type reader struct {
	in *bufio.Reader
	// skip is what of the frame returned last is still in the buffer.
	skip int
}

func newReader(in io.Reader) *reader {
	return &reader{in: bufio.NewReaderSize(in, headSize+maxPayload)}
}

// next returns the next frame of a known kind. It returns io.EOF only between frames.
func (r *reader) next() (frame, error) {
	for {
		if _, err := r.in.Discard(r.skip); err != nil {
			return frame{}, err
		}
		r.skip = 0
		head, err := r.in.Peek(headSize)
		if err != nil {
			return frame{}, ended(err, len(head))
		}
		k, id, size := parseHead(head)
		if size > maxPayload {
			return frame{}, refuse(reasonOversized, "a frame of %d bytes", size)
		}
		whole, err := r.in.Peek(headSize + size)
		if err != nil {
			return frame{}, ended(err, len(whole))
		}
		r.skip = len(whole)
		if k < kindSkippable || k == kindReport {
			return frame{kind: k, id: id, payload: whole[headSize:]}, nil
		}
	}
}

// opening reads the frame that answers a greeting: a hello or an error. Its payload is the caller's.
func (r *reader) opening() (frame, error) {
	var head [headSize]byte
	if n, err := io.ReadFull(r.in, head[:]); err != nil {
		return frame{}, ended(err, n)
	}
	k, id, size := parseHead(head[:])
	if k != kindHello && k != kindError {
		return frame{}, malformed("a frame of kind %d before the hello", k)
	}
	if size > maxHello {
		return frame{}, refuse(reasonOversized, "a hello of %d bytes", size)
	}
	payload := make([]byte, size)
	if n, err := io.ReadFull(r.in, payload); err != nil {
		return frame{}, ended(err, headSize+n)
	}
	return frame{kind: k, id: id, payload: payload}, nil
}

// ended tells an end between two frames from one inside a frame.
func ended(err error, got int) error {
	if got > 0 && errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// hello reads the frame that opens a direction and checks that both sides have a version of the protocol in common.
func (r *reader) hello(own string) (Hello, error) {
	f, err := r.opening()
	if err != nil {
		return Hello{}, err
	}
	if f.kind == kindError {
		e, _, err := parseFailure(f.payload)
		if err != nil {
			return Hello{}, err
		}
		return Hello{}, e
	}
	h, theirs, err := parseHello(f.payload)
	if err != nil {
		return Hello{}, err
	}
	if !spoken.meet(theirs) {
		return Hello{}, wrongVersion(h, theirs, own)
	}
	return h, nil
}

// totalSize is what precedes the piece in a chunk frame.
const totalSize = 4

// pieces is a message that is sent in chunks: a head and a body, of which what was sent is cut off.
type pieces struct {
	id         uint64
	total      uint32
	head, body []byte
}

func newPieces(id uint64, head, body []byte) pieces {
	return pieces{id: id, total: uint32(len(head) + len(body)), head: head, body: body}
}

// append appends the next frame, which is of the kind last when nothing is left after it.
func (p *pieces) append(b []byte, last kind) (out []byte, ended bool) {
	if len(p.head)+len(p.body) <= maxPayload {
		b = appendHead(b, last, p.id, len(p.head)+len(p.body))
		return append(append(b, p.head...), p.body...), true
	}
	size := maxPayload - totalSize
	b = appendHead(b, kindChunk, p.id, maxPayload)
	b = binary.BigEndian.AppendUint32(b, p.total)
	n := min(size, len(p.head))
	b = append(b, p.head[:n]...)
	b = append(b, p.body[:size-n]...)
	p.head, p.body = p.head[n:], p.body[size-n:]
	return b, false
}

// partial is a message of which chunks have come. One that is not wanted keeps nothing.
type partial struct {
	total  int
	got    int
	wanted bool
	body   []byte
	// began is when the first chunk came: the time left of a call counts from there.
	began time.Time
}

// partials are the messages that are arriving on one connection, by id. They belong to the goroutine that reads.
type partials map[uint64]*partial

// parseChunk reads a chunk's payload.
func parseChunk(payload []byte) (total int, piece []byte, err error) {
	if len(payload) <= totalSize {
		return 0, nil, malformed("an empty chunk")
	}
	size := binary.BigEndian.Uint32(payload)
	if size > MaxMessage {
		return 0, nil, refuse(reasonOversized, "a message of %d bytes", size)
	}
	return int(size), payload[totalSize:], nil
}

// begin notes the first chunk of a message. Memory for all of it is taken at once: its size has been weighed.
func (p partials) begin(id uint64, total int, wanted bool, now time.Time) (*partial, error) {
	if len(p) >= maxLarge {
		return nil, malformed("more than %d messages in chunks at once", maxLarge)
	}
	m := &partial{total: total, wanted: wanted, began: now}
	if wanted {
		m.body = make([]byte, 0, total)
	}
	p[id] = m
	return m, nil
}

// add takes a chunk of a message that has begun; something must be left for the last frame.
func (m *partial) add(total int, piece []byte) error {
	m.got += len(piece)
	if total != m.total || m.got > m.total {
		return malformed("chunks that do not make the message they announced")
	}
	if m.wanted {
		m.body = append(m.body, piece...)
	}
	return nil
}

// end takes the last piece and forgets the message.
func (p partials) end(id uint64, m *partial, piece []byte) error {
	delete(p, id)
	if err := m.add(m.total, piece); err != nil {
		return err
	}
	if m.got != m.total {
		return malformed("a message shorter than its chunks announced")
	}
	return nil
}
