package wire

// keepBody is the largest body whose memory is used again.
const keepBody = 64 << 10

// recycled returns the memory of b, empty, if it is worth keeping.
func recycled(b []byte) []byte {
	if cap(b) > keepBody {
		return nil
	}
	return b[:0]
}
