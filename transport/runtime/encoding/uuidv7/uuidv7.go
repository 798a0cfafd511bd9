// Package uuidv7 reads the time in a UUID of version 7, which the standard package uuid does not offer.
package uuidv7

import (
	"encoding/binary"
	"time"
	"uuid"
)

// Time returns when an ID was made, in UTC and to the millisecond. It returns the zero Time if id is not a UUID of version 7.
func Time(id string) time.Time {
	const version, variant = 7, 0b10
	u, err := uuid.Parse(id)
	if err != nil || u[6]>>4 != version || u[8]>>6 != variant {
		return time.Time{}
	}
	return time.UnixMilli(int64(binary.BigEndian.Uint64(u[:8]) >> 16)).UTC()
}
