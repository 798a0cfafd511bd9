package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"time"
)

// frameKind says what a frame is.
type frameKind byte

const (
	kindHello     frameKind = 1
	kindCall      frameKind = 2
	kindReply     frameKind = 3
	kindError     frameKind = 4
	kindChunk     frameKind = 5
	kindCancel    frameKind = 6
	kindGoAway    frameKind = 7
	kindGoAwayAck frameKind = 8
	kindPing      frameKind = 9
	kindPong      frameKind = 10

	// firstSkippableKind and above may be missed by who does not know them.
	firstSkippableKind frameKind = 128
	kindReport         frameKind = 129
)

// frameHeadSize is the size of what every frame begins with.
const frameHeadSize = 4 + 1 + 8

// frame is one frame as it was read. The payload is the reader's and valid until the next one is read.
type frame struct {
	kind    frameKind
	id      uint64
	payload []byte
}

// appendHead appends the head of a frame whose payload has size bytes.
func appendHead(b []byte, k frameKind, id uint64, size int) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(size))
	b = append(b, byte(k))
	return binary.BigEndian.AppendUint64(b, id)
}

// appendFrame appends a whole frame.
func appendFrame(b []byte, k frameKind, id uint64, payload []byte) []byte {
	return append(appendHead(b, k, id, len(payload)), payload...)
}

// parseHead reads the frameHeadSize bytes of b.
func parseHead(b []byte) (k frameKind, id uint64, size int) {
	return frameKind(b[4]), binary.BigEndian.Uint64(b[5:]), int(binary.BigEndian.Uint32(b))
}

// frameReader takes frames off a stream. One read of the network may carry many of them.
type frameReader struct {
	in *bufio.Reader
	// consumed is what of the frame returned last is still in the buffer.
	consumed int
}

func newFrameReader(in io.Reader) *frameReader {
	return &frameReader{in: bufio.NewReaderSize(in, frameHeadSize+maxFramePayload)}
}

// next returns the next frame of a known kind. It returns io.EOF only between frames.
func (r *frameReader) next() (frame, error) {
	for {
		if _, err := r.in.Discard(r.consumed); err != nil {
			return frame{}, err
		}
		r.consumed = 0
		head, err := r.in.Peek(frameHeadSize)
		if err != nil {
			return frame{}, unexpectedEOF(err, len(head))
		}
		k, id, size := parseHead(head)
		if size > maxFramePayload {
			return frame{}, refusalf(reasonOversized, "a frame of %d bytes", size)
		}
		whole, err := r.in.Peek(frameHeadSize + size)
		if err != nil {
			return frame{}, unexpectedEOF(err, len(whole))
		}
		r.consumed = len(whole)
		if k < firstSkippableKind || k == kindReport {
			return frame{kind: k, id: id, payload: whole[frameHeadSize:]}, nil
		}
	}
}

// readOpeningFrame reads the frame that answers a greeting: a hello or an error. Its payload is the caller's.
func (r *frameReader) readOpeningFrame() (frame, error) {
	var head [frameHeadSize]byte
	if n, err := io.ReadFull(r.in, head[:]); err != nil {
		return frame{}, unexpectedEOF(err, n)
	}
	k, id, size := parseHead(head[:])
	if k != kindHello && k != kindError {
		return frame{}, malformedf("a frame of kind %d before the hello", k)
	}
	if size > maxHelloSize {
		return frame{}, refusalf(reasonOversized, "a hello of %d bytes", size)
	}
	payload := make([]byte, size)
	if n, err := io.ReadFull(r.in, payload); err != nil {
		return frame{}, unexpectedEOF(err, frameHeadSize+n)
	}
	return frame{kind: k, id: id, payload: payload}, nil
}

// unexpectedEOF tells an end between two frames from one inside a frame.
func unexpectedEOF(err error, got int) error {
	if got > 0 && errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// readHello reads the frame that opens a direction and checks that both sides have a version of the protocol in common.
func (r *frameReader) readHello(ownRelease string) (Hello, error) {
	f, err := r.readOpeningFrame()
	if err != nil {
		return Hello{}, err
	}
	if f.kind == kindError {
		e, _, err := parseError(f.payload)
		if err != nil {
			return Hello{}, err
		}
		return Hello{}, e
	}
	h, theirs, err := parseHello(f.payload)
	if err != nil {
		return Hello{}, err
	}
	if !supportedVersions.overlaps(theirs) {
		return Hello{}, versionMismatchError(h, theirs, ownRelease)
	}
	return h, nil
}

// chunkPrefixSize is what precedes the piece in a chunk frame.
const chunkPrefixSize = 4

// chunker is a message that is sent in chunks: a head and a body, of which what was sent is cut off.
type chunker struct {
	id         uint64
	total      uint32
	head, body []byte
}

func newChunker(id uint64, head, body []byte) chunker {
	return chunker{id: id, total: uint32(len(head) + len(body)), head: head, body: body}
}

// appendNextFrame appends the next frame, which is of the kind last when nothing is left after it.
func (c *chunker) appendNextFrame(b []byte, last frameKind) (out []byte, ended bool) {
	if len(c.head)+len(c.body) <= maxFramePayload {
		b = appendHead(b, last, c.id, len(c.head)+len(c.body))
		return append(append(b, c.head...), c.body...), true
	}
	size := maxFramePayload - chunkPrefixSize
	b = appendHead(b, kindChunk, c.id, maxFramePayload)
	b = binary.BigEndian.AppendUint32(b, c.total)
	n := min(size, len(c.head))
	b = append(b, c.head[:n]...)
	b = append(b, c.body[:size-n]...)
	c.head, c.body = c.head[n:], c.body[size-n:]
	return b, false
}

// partialMessage is a message of which chunks have come. One that is not wanted keeps nothing.
type partialMessage struct {
	total    int
	received int
	keep     bool
	body     []byte
	// firstChunkAt is when the first chunk came: the time left of a call counts from there.
	firstChunkAt time.Time
}

// partialMessages are the messages that are arriving on one connection, by id. They belong to the goroutine that reads.
type partialMessages map[uint64]*partialMessage

// parseChunk reads a chunk's payload.
func parseChunk(payload []byte) (total int, piece []byte, err error) {
	if len(payload) <= chunkPrefixSize {
		return 0, nil, malformedf("an empty chunk")
	}
	size := binary.BigEndian.Uint32(payload)
	if size > MaxMessage {
		return 0, nil, refusalf(reasonOversized, "a message of %d bytes", size)
	}
	return int(size), payload[chunkPrefixSize:], nil
}

// begin notes the first chunk of a message. Memory for all of it is taken at once: its size has been weighed.
func (p partialMessages) begin(id uint64, total int, keep bool, now time.Time) (*partialMessage, error) {
	if len(p) >= maxChunkedMessages {
		return nil, malformedf("more than %d messages in chunks at once", maxChunkedMessages)
	}
	m := &partialMessage{total: total, keep: keep, firstChunkAt: now}
	if keep {
		m.body = make([]byte, 0, total)
	}
	p[id] = m
	return m, nil
}

// add takes a chunk of a message that has begun; something must be left for the last frame.
func (m *partialMessage) add(total int, piece []byte) error {
	m.received += len(piece)
	if total != m.total || m.received > m.total {
		return malformedf("chunks that do not match the declared size of their message")
	}
	if m.keep {
		m.body = append(m.body, piece...)
	}
	return nil
}

// end takes the last piece and forgets the message.
func (p partialMessages) end(id uint64, m *partialMessage, piece []byte) error {
	delete(p, id)
	if err := m.add(m.total, piece); err != nil {
		return err
	}
	if m.received != m.total {
		return malformedf("a message shorter than its chunks declared")
	}
	return nil
}
