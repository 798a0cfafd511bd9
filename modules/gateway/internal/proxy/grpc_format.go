package proxy

import (
	"encoding/binary"
	"math"
	"net/http"
	"strconv"
	"strings"
	"time"

	"google.golang.org/grpc/codes"
)

// The gRPC header names, in net/http's canonical form.
const (
	grpcStatusHeader  = "Grpc-Status"
	grpcTimeoutHeader = "Grpc-Timeout"
)

// timeoutUnits are the units of grpc-timeout, smallest first, in the order of timeoutLetters.
var timeoutUnits = [...]time.Duration{time.Nanosecond, time.Microsecond, time.Millisecond, time.Second, time.Minute, time.Hour}

const (
	timeoutLetters   = "numSMH"
	maxTimeoutDigits = 8
	maxTimeoutValue  = 99_999_999
)

// parseGRPCTimeout reads a grpc-timeout, such as 100m.
func parseGRPCTimeout(text string) (time.Duration, bool) {
	digits := len(text) - 1
	if digits < 1 || digits > maxTimeoutDigits {
		return 0, false
	}
	n, err := strconv.ParseUint(text[:digits], 10, 32)
	unit := strings.IndexByte(timeoutLetters, text[digits])
	if err != nil || unit < 0 {
		return 0, false
	}
	return min(time.Duration(n), math.MaxInt64/timeoutUnits[unit]) * timeoutUnits[unit], true
}

// formatGRPCTimeout formats a timeout for the grpc-timeout header, rounding down.
func formatGRPCTimeout(timeout time.Duration) string {
	timeout = max(timeout, time.Nanosecond)
	unit := 0
	for timeout/timeoutUnits[unit] > maxTimeoutValue {
		unit++
	}
	return strconv.FormatInt(int64(timeout/timeoutUnits[unit]), 10) + timeoutLetters[unit:unit+1]
}

// parseGRPCStatus returns the grpc-status in headers or trailers. Like gRPC clients, it treats an invalid value as Unknown.
func parseGRPCStatus(h http.Header) (code codes.Code, found bool) {
	values := h[grpcStatusHeader]
	if len(values) == 0 {
		return codes.Unknown, false
	}
	n, err := strconv.ParseUint(values[0], 10, 32)
	if err != nil || codes.Code(n) > codes.Unauthenticated {
		return codes.Unknown, true
	}
	return codes.Code(n), true
}

const messagePrefixSize = 5

// messageCounter tracks the message boundaries in a gRPC body. Each message has a prefix of one byte for compression and four bytes
// for its length.
type messageCounter struct {
	complete int
	prefix   [messagePrefixSize]byte
	// Each gRPC message starts with a five-byte prefix. prefixRead is how much of the current prefix has arrived, and payloadLeft is
	// how many bytes of the message are still to come.
	prefixRead  int
	payloadLeft int64
}

// atBoundary reports whether the bytes so far end between two messages.
func (m *messageCounter) atBoundary() bool { return m.prefixRead == 0 }

// consumeBytes tracks the gRPC message boundaries in p, the next bytes of the body. It returns how many bytes it consumed. If
// stopAtBoundary is true, it stops at the end of the current message.
func (m *messageCounter) consumeBytes(p []byte, stopAtBoundary bool) (n int) {
	for n < len(p) && (!stopAtBoundary || !m.atBoundary()) {
		if m.prefixRead < len(m.prefix) {
			copied := copy(m.prefix[m.prefixRead:], p[n:])
			n += copied
			if m.prefixRead += copied; m.prefixRead < len(m.prefix) {
				break
			}
			m.payloadLeft = int64(binary.BigEndian.Uint32(m.prefix[1:]))
		}
		step := min(m.payloadLeft, int64(len(p)-n))
		n += int(step)
		if m.payloadLeft -= step; m.payloadLeft == 0 {
			m.complete++
			m.prefixRead = 0
		}
	}
	return n
}
