package clustertest

import (
	"encoding/binary"
	"sync"
	"uuid"
)

var lastBoot struct {
	sync.Mutex
	id uuid.UUID
}

// Boot returns a new boot ID, which sorts after all earlier ones. uuid.NewV7 alone does not ensure that, because parallel tests with
// simulated time move its clock back.
func Boot() string {
	lastBoot.Lock()
	defer lastBoot.Unlock()
	id := uuid.NewV7()
	if id.Compare(lastBoot.id) <= 0 {
		id = lastBoot.id
		binary.BigEndian.PutUint64(id[8:], binary.BigEndian.Uint64(id[8:])+1)
	}
	lastBoot.id = id
	return id.String()
}
