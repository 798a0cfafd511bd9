package configs

import (
	"cmp"
	"math"
	"strconv"
	"strings"
	"time"
)

// Bytes is an amount of data in bytes, written as a whole number with an optional unit: 512, 64KiB, 1MiB.
type Bytes int64

// The units a size is written in. Others are read as the nearest of them: 128M and 128MB are 128MiB, as systemd and Docker have it.
const (
	KiB Bytes = 1 << 10
	MiB Bytes = 1 << 20
	GiB Bytes = 1 << 30
	TiB Bytes = 1 << 40
)

// byteUnits are the known units, greatest first, so that the first that fits is the shortest way to write a size.
var byteUnits = []struct {
	name string
	size Bytes
}{{"TiB", TiB}, {"GiB", GiB}, {"MiB", MiB}, {"KiB", KiB}, {"B", 1}}

// String writes b in the greatest unit that divides it: 1MiB, 1500B, 0.
func (b Bytes) String() string {
	for _, u := range byteUnits {
		if b != 0 && b%u.size == 0 {
			return strconv.FormatInt(int64(b/u.size), 10) + u.name
		}
	}
	return "0"
}

// UnmarshalText reads a size, such as 512, 64KiB, 1G or 128 MB. It refuses signs, fractions, other units and what does not fit 63 bits.
func (b *Bytes) UnmarshalText(text []byte) error {
	number := strings.TrimRight(string(text), "BKMGTbkmgti")
	unit, size := cmp.Or(strings.ToUpper(string(text[len(number):])), "B"), Bytes(0)
	for _, u := range byteUnits {
		if long := strings.ToUpper(u.name); unit == long || unit == long[:1] || len(long) == 3 && unit == long[:1]+"B" {
			size = u.size
		}
	}
	n, err := strconv.ParseUint(strings.TrimSuffix(number, " "), 10, 63)
	if err != nil || size == 0 || n > uint64(math.MaxInt64/size) {
		return expectedFormatError("a size such as 512, 64KiB or 1MiB")
	}
	*b = Bytes(n) * size
	return nil
}

// MarshalText writes what String writes.
func (b Bytes) MarshalText() ([]byte, error) { return []byte(b.String()), nil }

// ParseDuration reads a duration as settings and verbs take it: what Go takes for one, and days in front, such as 90s, 7d or 1d12h.
func ParseDuration(text string) (time.Duration, error) {
	days, afterDays, found := strings.Cut(text, "d")
	n, err := strconv.ParseUint(days, 10, 16)
	if !found || err != nil {
		return time.ParseDuration(text) // which says what is wrong
	}
	more, err := time.ParseDuration(cmp.Or(afterDays, "0"))
	if err != nil || more < 0 || strings.HasPrefix(afterDays, "+") {
		return time.ParseDuration(text)
	}
	return time.Duration(n)*24*time.Hour + more, nil
}

// Pauses is a list of durations, written as 1s, 5s, 30s.
type Pauses []time.Duration

// UnmarshalText reads a comma list; an empty one has no pauses.
func (p *Pauses) UnmarshalText(text []byte) error {
	var out Pauses
	if strings.TrimSpace(string(text)) != "" {
		for part := range strings.SplitSeq(string(text), ",") {
			d, err := ParseDuration(strings.TrimSpace(part))
			if err != nil {
				return expectedFormatError("a list of durations such as 1s, 5s, 30s")
			}
			out = append(out, d)
		}
	}
	*p = out
	return nil
}

// MarshalText writes it as UnmarshalText reads it.
func (p Pauses) MarshalText() ([]byte, error) {
	parts := make([]string, len(p))
	for i, d := range p {
		parts[i] = formatValue(d)
	}
	return []byte(strings.Join(parts, ", ")), nil
}
