package cluster

import "errors"

var errTruncated = errors.New("ends in the middle of a field")

// fieldReader reads the fields of a binary message in order. After the first failure it returns zero values, so that the caller needs
// to check err only once, at the end.
type fieldReader struct {
	unread []byte
	err    error
}

// readBytes consumes and returns the next count bytes.
func (r *fieldReader) readBytes(count int) []byte {
	if r.err != nil || len(r.unread) < count {
		r.err = errTruncated
		return nil
	}
	head := r.unread[:count]
	r.unread = r.unread[count:]
	return head
}

// readUint reads a big-endian number of size bytes.
func (r *fieldReader) readUint(size int) (n uint64) {
	for _, b := range r.readBytes(size) {
		n = n<<8 | uint64(b)
	}
	return n
}

func (r *fieldReader) uint8() uint8   { return uint8(r.readUint(1)) }
func (r *fieldReader) uint16() uint16 { return uint16(r.readUint(2)) }
func (r *fieldReader) uint32() uint32 { return uint32(r.readUint(4)) }
func (r *fieldReader) uint64() uint64 { return r.readUint(8) }

func (r *fieldReader) string() string { return string(r.readBytes(int(r.uint8()))) }

// appendString appends a length byte and at most 255 bytes of s. Callers reject longer strings beforehand.
func appendString(b []byte, s string) []byte {
	s = s[:min(len(s), 255)]
	return append(append(b, byte(len(s))), s...)
}
