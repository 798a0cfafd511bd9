package cluster

import "errors"

var errShort = errors.New("ends in the middle of a field")

// reader takes fields off a message. After the first failure it returns zeros, so that callers check once, at the end.
type reader struct {
	b   []byte
	err error
}

func (r *reader) take(n int) []byte {
	if r.err != nil || len(r.b) < n {
		r.err = errShort
		return nil
	}
	head := r.b[:n]
	r.b = r.b[n:]
	return head
}

// number reads a big-endian number of size bytes.
func (r *reader) number(size int) (n uint64) {
	for _, b := range r.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (r *reader) uint8() uint8   { return uint8(r.number(1)) }
func (r *reader) uint16() uint16 { return uint16(r.number(2)) }
func (r *reader) uint32() uint32 { return uint32(r.number(4)) }
func (r *reader) uint64() uint64 { return r.number(8) }

func (r *reader) string() string { return string(r.take(int(r.uint8()))) }

// appendString writes at most 255 bytes; what may be longer is refused before it comes here.
func appendString(b []byte, s string) []byte {
	s = s[:min(len(s), 255)]
	return append(append(b, byte(len(s))), s...)
}
