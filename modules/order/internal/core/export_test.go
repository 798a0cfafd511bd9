package core

import (
	"context"
	"time"

	"holon/transport/contract"
)

// WithFakes replaces the outbox and the clock of c, and returns c.
func (c *Core) WithFakes(publish func(context.Context, contract.Fact) error, now func() time.Time) *Core {
	c.publish, c.now = publish, now
	return c
}

// ValidateOrder exports validateOrder to the tests.
var ValidateOrder = validateOrder

// Timestamp converts a time to the form that is stored and sent.
func Timestamp(at time.Time) time.Time {
	return (&Core{now: func() time.Time { return at }}).timestamp()
}

const (
	// Currencies are the accepted codes.
	Currencies = currencies
	// CancelBatchSize exports the batch size to the tests.
	CancelBatchSize = cancelBatchSize
)
