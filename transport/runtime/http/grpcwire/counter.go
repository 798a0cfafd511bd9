package grpcwire

import "encoding/binary"

// prefixSize is the size of a message's prefix: one byte of flags, and four bytes for the length of the payload.
const prefixSize = 5

// Counter finds the ends of the messages in a body that arrives in pieces. The zero value is at the start of a body.
type Counter struct {
	// Complete is the number of messages that have ended.
	Complete int
	// Largest is the largest length that a prefix has announced, in bytes.
	Largest int64
	// PayloadLeft is how many bytes of the current message are still to come, once its prefix is complete.
	PayloadLeft int64

	prefix     [prefixSize]byte
	prefixRead int
}

// AtBoundary reports whether the bytes so far end between two messages.
func (c *Counter) AtBoundary() bool { return c.prefixRead == 0 }

// Consume counts p, the next bytes of the body.
func (c *Counter) Consume(p []byte) {
	for len(p) > 0 {
		p = p[c.ConsumeMessage(p):]
	}
}

// ConsumeMessage is like Consume, but stops when a message ends. It returns how many bytes it has counted.
func (c *Counter) ConsumeMessage(p []byte) (n int) {
	if c.prefixRead < prefixSize {
		n = copy(c.prefix[c.prefixRead:], p)
		c.prefixRead += n
		if c.prefixRead < prefixSize {
			return n
		}
		c.PayloadLeft = int64(binary.BigEndian.Uint32(c.prefix[1:]))
		c.Largest = max(c.Largest, c.PayloadLeft)
	}
	payload := min(c.PayloadLeft, int64(len(p)-n))
	c.PayloadLeft -= payload
	if c.PayloadLeft == 0 {
		c.Complete++
		c.prefixRead = 0
	}
	return n + int(payload)
}
