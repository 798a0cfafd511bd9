package cluster

import "errors"

var errTruncated = errors.New("ends in the middle of a field")

// fieldReader reads the fields of a binary message in order. After the first failure it returns zero values, so that the caller needs
// to check err only once, at the end.
type fieldReader struct {
	unread []byte
	err    error
}

// take consumes and returns the next n bytes.
func (r *fieldReader) take(n int) []byte {
	if r.err != nil || len(r.unread) < n {
		r.err = errTruncated
		return nil
	}
	head := r.unread[:n]
	r.unread = r.unread[n:]
	return head
}

// number reads a big-endian number of size bytes.
func (r *fieldReader) number(size int) (n uint64) {
	for _, b := range r.take(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (r *fieldReader) uint8() uint8   { return uint8(r.number(1)) }
func (r *fieldReader) uint16() uint16 { return uint16(r.number(2)) }
func (r *fieldReader) uint32() uint32 { return uint32(r.number(4)) }
func (r *fieldReader) uint64() uint64 { return r.number(8) }

func (r *fieldReader) string() string { return string(r.take(int(r.uint8()))) }

// appendString appends a length byte and at most 255 bytes of s. Callers reject longer strings beforehand.
func appendString(b []byte, s string) []byte {
	s = s[:min(len(s), 255)]
	return append(append(b, byte(len(s))), s...)
}
