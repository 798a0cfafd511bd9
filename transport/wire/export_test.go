package wire

import "time"

// What tests need to speak the format by hand.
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
	AppendHead  = appendHead
	NewReader   = newFrameReader
)

// AppendHello is the hello of a node that speaks protocol versions from oldest to newest.
func AppendHello(b []byte, h Hello, oldest, newest uint64) []byte {
	return appendHello(b, h, versionRange{oldest, newest})
}

func Opening(h Hello) []byte {
	b, err := appendOpening(nil, h)
	if err != nil {
		panic(err)
	}
	return b
}

// CallMessage is a call's message.
func CallMessage(r *Request, timeLeft time.Duration) []byte {
	return append(appendText(nil, string(appendHeader(nil, r, timeLeft))), r.Body...)
}

// Next returns the next frame in pieces.
func (r *frameReader) Next() (k Kind, id uint64, payload []byte, err error) {
	f, err := r.next()
	return f.kind, f.id, f.payload, err
}

// ReadOpening reads the other side's opening after its magic word.
func (r *frameReader) ReadOpening() (Hello, error) {
	if _, err := r.in.Discard(len(magic)); err != nil {
		return Hello{}, err
	}
	return r.readHello("")
}

// ParseError reads the payload of an error frame.
var ParseError = parseError

// Held is what the server accounts for calls.
func (s *Server) Held() int64 { return s.exec.heldBytes.Load() }
