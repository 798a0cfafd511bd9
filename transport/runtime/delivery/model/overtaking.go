package model

import (
	"context"
	"slices"
)

// A retry leaves one of these reasons in a delivery that was parked. The relay reads from it that later events of the key may have been
// sent, and whether the operator has accepted that.
const (
	ReasonRetried  = "retried by an operator"
	ReasonAccepted = "retried by an operator, in any order"
)

// IsRetryReason reports whether a delivery's reason is ReasonRetried or ReasonAccepted.
func IsRetryReason(reason string) bool { return reason == ReasonRetried || reason == ReasonAccepted }

// Trigger is implemented by an event that only starts work on the present state. So no later event can make it outdated.
type Trigger interface{ IsTrigger() }

// Accept has the names by which an operator allows events to arrive out of order: ids of events, names of subscribers, or "all".
type Accept []string

// AllowsAllOf reports whether the operator has accepted every delivery to a subscriber.
func (a Accept) AllowsAllOf(subscriber string) bool {
	return slices.Contains(a, "all") || slices.Contains(a, subscriber)
}

// Allows reports whether the operator has accepted a delivery.
func (a Accept) Allows(d Delivery) bool {
	return a.AllowsAllOf(d.Subscriber) || slices.Contains(a, d.EventID)
}

// Overtaken is a delivery that would reach its subscriber after a later event of its key.
type Overtaken struct {
	Delivery
	// By is the id of the later event, or ExpiredEvent.
	By string
}

// ExpiredEvent stands for later events that the log has deleted, and whose keys are therefore unknown.
const ExpiredEvent = "expired"

// RetryRules decide which parked deliveries a retry leaves parked. The zero value retries all.
type RetryRules struct {
	Accept Accept
	// FindOvertaken gets the parked deliveries that Accept does not allow, in batches. It is called outside any transaction.
	FindOvertaken func(ctx context.Context, parked []Delivery) ([]Overtaken, error)
}

// LaterEvents describes the events that follow a delivery, with the same key and for the same subscriber. Each id may be empty.
type LaterEvents struct {
	// Handled is the id of one that the subscriber has handled.
	Handled string
	// FirstOpen is the id of the first that is waiting or retrying. The log cannot tell whether that is being sent, or has been.
	FirstOpen string
	// IsParkedMessage is true if the delivery's event holds a bad message of an inlet, whose key is not known yet. The ids are then empty.
	IsParkedMessage bool
}

// BySubscriber divides deliveries by their subscribers, and keeps their order.
func BySubscriber(deliveries []Delivery) map[string][]Delivery {
	groups := make(map[string][]Delivery)
	for _, d := range deliveries {
		groups[d.Subscriber] = append(groups[d.Subscriber], d)
	}
	return groups
}
