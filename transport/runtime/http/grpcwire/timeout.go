package grpcwire

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// TimeoutHeader holds the time that is left until the deadline of a call.
const TimeoutHeader = "Grpc-Timeout"

// timeoutUnits are the units of grpc-timeout, smallest first, in the order of timeoutLetters.
var timeoutUnits = [...]time.Duration{time.Nanosecond, time.Microsecond, time.Millisecond, time.Second, time.Minute, time.Hour}

const (
	timeoutLetters   = "numSMH"
	maxTimeoutDigits = 8
	maxTimeoutValue  = 99_999_999
)

// ParseTimeout reads a grpc-timeout, such as 100m.
func ParseTimeout(text string) (time.Duration, bool) {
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

// FormatTimeout formats a timeout for the grpc-timeout header, rounding down.
func FormatTimeout(timeout time.Duration) string {
	timeout = max(timeout, time.Nanosecond)
	unit := 0
	for timeout/timeoutUnits[unit] > maxTimeoutValue {
		unit++
	}
	return strconv.FormatInt(int64(timeout/timeoutUnits[unit]), 10) + timeoutLetters[unit:unit+1]
}
