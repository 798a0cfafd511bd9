package move

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"time"

	"holon/modules/storage/internal/portable"
)

// sum tells the rows of a table from others, in whatever order they are read: it adds up what SHA-256 makes of each.
type sum struct {
	rows  int64
	parts [4]uint64
	row   []byte
}

// add takes a row of values as column.value returns them.
func (s *sum) add(row []any) {
	b := s.row[:0]
	for _, v := range row {
		switch v := v.(type) {
		case nil:
			b = append(b, 0)
		case bool:
			b = append(b, 1, 0)
			if v {
				b[len(b)-1] = 1
			}
		case int64:
			b = binary.BigEndian.AppendUint64(append(b, 2), uint64(v))
		case float64:
			b = binary.BigEndian.AppendUint64(append(b, 3), math.Float64bits(v))
		case string:
			b = appendSized(b, 4, v)
		case []byte:
			b = appendSized(b, 5, v)
		case time.Time:
			b = binary.BigEndian.AppendUint64(append(b, 6), uint64(v.UnixMicro()))
		case portable.Decimal:
			b = appendSized(b, 7, v.Key())
		case document:
			b = appendSized(b, 8, v.key)
		}
	}
	s.row = b
	hash := sha256.Sum256(b)
	for i := range s.parts {
		s.parts[i] += binary.BigEndian.Uint64(hash[8*i:])
	}
	s.rows++
}

func appendSized[T string | []byte](b []byte, tag byte, v T) []byte {
	return append(binary.BigEndian.AppendUint64(append(b, tag), uint64(len(v))), v...)
}

// equals reports whether both have seen the same rows.
func (s *sum) equals(o *sum) bool { return s.rows == o.rows && s.parts == o.parts }

// String is the sum for people.
func (s *sum) String() string { return fmt.Sprintf("%016x", s.parts[0]) }
