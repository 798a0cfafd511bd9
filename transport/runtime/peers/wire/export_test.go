package wire

import "time"

// These names let tests read and write frames directly.
const (
	KindHello     = kindHello
	KindCall      = kindCall
	KindReply     = kindReply
	KindError     = kindError
	KindChunk     = kindChunk
	KindCancel    = kindCancel
	KindGoAway    = kindGoAway
	KindGoAwayAck = kindGoAwayAck
	KindPing      = kindPing
	KindPong      = kindPong

	MaxPayload = maxFramePayload
	MaxHello   = maxHelloSize
	Magic      = magic
	Unlimited  = noDeadline
)

type (
	Kind   = frameKind
	Reader = frameReader
)

var (
	AppendFrame = appendFrame
	AppendHead  = appendFrameHead
	NewReader   = newFrameReader
)

// AppendHello appends the hello of a node that supports the protocol versions from oldest to newest.
func AppendHello(b []byte, h Hello, oldest, newest uint64) []byte {
	return appendHello(b, h, versionRange{oldest, newest})
}

func Opening(h Hello) []byte {
	b, err := appendMagicAndHello(nil, h)
	if err != nil {
		panic(err)
	}
	return b
}

// CallMessage encodes a call's message.
func CallMessage(r *Request, timeLeft time.Duration) []byte {
	return append(appendLengthPrefixed(nil, string(appendCallHeader(nil, r, timeLeft))), r.Body...)
}

// Next returns the fields of the next frame.
func (r *frameReader) Next() (k Kind, id uint64, payload []byte, err error) {
	f, err := r.next()
	return f.kind, f.id, f.payload, err
}

// ReadOpening skips the other side's magic and reads its hello.
func (r *frameReader) ReadOpening() (Hello, error) {
	if _, err := r.in.Discard(len(magic)); err != nil {
		return Hello{}, err
	}
	return r.readHello("")
}

// ParseError reads the payload of an error frame.
var ParseError = parseError

// Held returns the bytes that the server has reserved for calls.
func (s *Server) Held() int64 { return s.exec.heldBytes.Load() }
