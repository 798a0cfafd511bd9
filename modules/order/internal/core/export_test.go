package core

import "time"

// ValidateOrder exports validateOrder to the tests.
var ValidateOrder = validateOrder

// Timestamp converts a time to the form that is stored and sent.
func Timestamp(at time.Time) time.Time {
	return (&Core{now: func() time.Time { return at }}).timestamp()
}

const (
	// Currencies are the accepted codes.
	Currencies = currencies
	// CleanupBatchSize and CancelBatchSize export the batch sizes to the tests.
	CleanupBatchSize = cleanupBatchSize
	CancelBatchSize  = cancelBatchSize
)
