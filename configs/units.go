package configs

import (
	"cmp"
	"math"
	"strconv"
	"strings"

	"holon/configs/runtime/settingtext"
)

// Bytes is a size in bytes. It is written as a whole number with an optional unit: 512, 64KiB or 1MiB.
type Bytes int64

// The units of a size. As in Docker, the short forms are binary too: 128M and 128MB both mean 128MiB.
const (
	KiB Bytes = 1 << 10
	MiB Bytes = 1 << 20
	GiB Bytes = 1 << 30
	TiB Bytes = 1 << 40
)

// byteUnits lists the units from the largest to the smallest, so that String finds the shortest form first.
var byteUnits = []struct {
	name string
	size Bytes
}{{"TiB", TiB}, {"GiB", GiB}, {"MiB", MiB}, {"KiB", KiB}, {"B", 1}}

// String formats b in the largest unit that divides it, such as 1MiB, 1500B or 0.
func (b Bytes) String() string {
	for _, u := range byteUnits {
		if b != 0 && b%u.size == 0 {
			return strconv.FormatInt(int64(b/u.size), 10) + u.name
		}
	}
	return "0"
}

// UnmarshalText parses a size, such as 512, 64KiB, 1G or 128 MB. It rejects signs, fractions, unknown units and sizes that overflow an
// int64.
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
		return settingtext.FormatError("a size such as 512, 64KiB or 1MiB")
	}
	*b = Bytes(n) * size
	return nil
}

// MarshalText returns the same text as String.
func (b Bytes) MarshalText() ([]byte, error) { return []byte(b.String()), nil }
