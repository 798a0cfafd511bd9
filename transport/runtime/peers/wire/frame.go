package wire

import (
	"bufio"
	"encoding/binary"
	"errors"
	"io"
	"time"
)

// frameKind is the type of a frame. The package comment describes each kind.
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

	// A receiver skips unknown frames of firstSkippableKind and above. Any other unknown kind ends the connection.
	firstSkippableKind frameKind = 128
	kindReport         frameKind = 129
)

// frameHeadSize is the size of the length, kind and id with which every frame begins.
const frameHeadSize = 4 + 1 + 8

// frame is a received frame. Its payload points into the frameReader's buffer, and is valid only until the next frame is read.
type frame struct {
	kind    frameKind
	id      uint64
	payload []byte
}

// appendFrameHead appends the head of a frame whose payload has size bytes.
func appendFrameHead(b []byte, k frameKind, id uint64, size int) []byte {
	b = binary.BigEndian.AppendUint32(b, uint32(size))
	b = append(b, byte(k))
	return binary.BigEndian.AppendUint64(b, id)
}

func appendFrame(b []byte, k frameKind, id uint64, payload []byte) []byte {
	return append(appendFrameHead(b, k, id, len(payload)), payload...)
}

// parseFrameHead decodes the first frameHeadSize bytes of b.
func parseFrameHead(b []byte) (k frameKind, id uint64, size int) {
	return frameKind(b[4]), binary.BigEndian.Uint64(b[5:]), int(binary.BigEndian.Uint32(b))
}

// frameReader splits a byte stream into frames. It is buffered, so one read from the network can yield many frames.
type frameReader struct {
	in *bufio.Reader
	// consumed is the size of the frame that next returned last. That frame stays in the buffer until the following call.
	consumed int
}

func newFrameReader(in io.Reader) *frameReader {
	return &frameReader{in: bufio.NewReaderSize(in, frameHeadSize+maxFramePayload)}
}

// next returns the next frame, and skips unknown kinds that are skippable. It returns io.EOF only if the stream ends between two
// frames.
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
		k, id, size := parseFrameHead(head)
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

// readHandshakeFrame reads the first frame of a connection, which must be a hello or an error. Unlike later frames, it gets a newly
// allocated payload.
func (r *frameReader) readHandshakeFrame() (frame, error) {
	var head [frameHeadSize]byte
	if n, err := io.ReadFull(r.in, head[:]); err != nil {
		return frame{}, unexpectedEOF(err, n)
	}
	k, id, size := parseFrameHead(head[:])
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

// unexpectedEOF converts io.EOF to io.ErrUnexpectedEOF if the stream ended inside a frame. bytesRead is how many bytes of the frame
// had been read.
func unexpectedEOF(err error, bytesRead int) error {
	if bytesRead > 0 && errors.Is(err, io.EOF) {
		return io.ErrUnexpectedEOF
	}
	return err
}

// readHello reads the peer's description of itself, the first frame of the handshake. It fails if the two nodes have no protocol
// version in common. If the peer has sent an error frame instead, readHello returns that error.
func (r *frameReader) readHello(ownRelease string) (Hello, error) {
	f, err := r.readHandshakeFrame()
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

// chunkPrefixSize is the size of the message's total length, with which the payload of a chunk frame begins.
const chunkPrefixSize = 4

// messageChunker splits a large message into frames. head and body hold the part of the message that has not been sent yet.
type messageChunker struct {
	id         uint64
	total      uint32
	head, body []byte
}

func newMessageChunker(id uint64, head, body []byte) messageChunker {
	return messageChunker{id: id, total: uint32(len(head) + len(body)), head: head, body: body}
}

// appendNextFrame appends a chunk frame. If the remainder fits in one frame, it appends a frame of finalKind instead, and reports
// that the message has ended.
func (c *messageChunker) appendNextFrame(b []byte, finalKind frameKind) (out []byte, ended bool) {
	if len(c.head)+len(c.body) <= maxFramePayload {
		b = appendFrameHead(b, finalKind, c.id, len(c.head)+len(c.body))
		return append(append(b, c.head...), c.body...), true
	}
	size := maxFramePayload - chunkPrefixSize
	b = appendFrameHead(b, kindChunk, c.id, maxFramePayload)
	b = binary.BigEndian.AppendUint32(b, c.total)
	n := min(size, len(c.head))
	b = append(b, c.head[:n]...)
	b = append(b, c.body[:size-n]...)
	c.head, c.body = c.head[n:], c.body[size-n:]
	return b, false
}

// partialMessage is a chunked message that is still arriving. If keep is false, its data is only counted and not stored.
type partialMessage struct {
	total    int
	received int
	keep     bool
	body     []byte
	// firstChunkAt is when the first chunk arrived. A call's deadline is computed from this time.
	firstChunkAt time.Time
}

// partialMessages holds the partial messages of one connection, by call id. Only the connection's read loop uses it.
type partialMessages map[uint64]*partialMessage

// parseChunk splits a chunk frame's payload into the message's total size and the chunk's data.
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

// startMessage starts to collect a message that arrives in chunks. It allocates the whole message at once, so the caller must have checked
// total against the size limits.
func (p partialMessages) startMessage(id uint64, total int, keep bool, now time.Time) (*partialMessage, error) {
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

// appendChunk appends the data of a frame. It fails if total differs from that of the first chunk, or if the data exceeds it.
func (m *partialMessage) appendChunk(total int, piece []byte) error {
	m.received += len(piece)
	if total != m.total || m.received > m.total {
		return malformedf("chunks that do not match the declared size of their message")
	}
	if m.keep {
		m.body = append(m.body, piece...)
	}
	return nil
}

// finishMessage adds the last chunk to the message m, and removes m from the messages that are still arriving. It fails if the message is
// incomplete.
func (p partialMessages) finishMessage(id uint64, m *partialMessage, piece []byte) error {
	delete(p, id)
	if err := m.appendChunk(m.total, piece); err != nil {
		return err
	}
	if m.received != m.total {
		return malformedf("a message shorter than its chunks declared")
	}
	return nil
}
