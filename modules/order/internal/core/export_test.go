package core

import "time"

// ValidateOrder, Stamp and what follows them are opened to the tests.
var ValidateOrder = validateOrder

// Timestamp is a time as it is stored and sent.
func Timestamp(at time.Time) time.Time {
	return (&Core{now: func() time.Time { return at }}).timestamp()
}

const (
	// Currencies are the codes that are taken.
	Currencies = currencies
	// CleanupBatchSize is how many answers one transaction forgets, CancelBatchSize how many orders one cancels.
	CleanupBatchSize = cleanupBatchSize
	CancelBatchSize  = cancelBatchSize
)
