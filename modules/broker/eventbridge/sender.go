package eventbridge

import (
	"context"
	"fmt"
	"time"

	api "github.com/aws/aws-sdk-go-v2/service/eventbridge"
	"github.com/aws/aws-sdk-go-v2/service/eventbridge/types"

	"holon/modules/broker"
	"holon/modules/broker/internal/fanout"
	"holon/transport/events"
)

// sender sends events to Amazon EventBridge with the PutEvents API.
type sender struct {
	bus        string
	timeout    time.Duration
	clients    *clientCache
	busChecker *busExistenceChecker
	limiter    *fanout.Limiter
}

func (s *sender) Send(ctx context.Context, batch []broker.Event) error {
	client, err := s.clientAfterBusCheck(ctx)
	if err != nil {
		return err
	}
	errs := make([]error, len(batch))
	entries := make([]putEventsEntry, 0, len(batch))
	for i, event := range batch {
		if e := newEntry(s.bus, event, i); e.size() < maxCallBytes {
			entries = append(entries, e)
		} else {
			errs[i] = events.Permanent(fmt.Errorf("the event has %d bytes as an entry, and EventBridge takes less than %d", e.size(), maxCallBytes))
		}
	}
	calls := splitIntoRequests(entries)
	started, reason := s.limiter.RunRequests(ctx, len(calls), func(ctx context.Context, i int) error { return putEvents(ctx, client, calls[i], errs) })
	for _, call := range calls[started:] {
		setErrorForEntries(call, errs, reason)
	}
	return broker.Results(errs)
}

// clientAfterBusCheck returns a client with current credentials, and checks that the bus exists.
func (s *sender) clientAfterBusCheck(ctx context.Context) (*api.Client, error) {
	ctx, cancel := context.WithTimeout(ctx, s.timeout)
	defer cancel()
	client, err := s.clients.get(ctx)
	if err != nil {
		return nil, err
	}
	return client, s.busChecker.ensureExists(ctx, client)
}

// putEvents sends the entries with PutEvents, and writes the result of each to errs. It returns an error only for a failure that would
// affect other calls too.
func putEvents(ctx context.Context, client *api.Client, call []putEventsEntry, errs []error) (fault error) {
	input := &api.PutEventsInput{Entries: make([]types.PutEventsRequestEntry, len(call))}
	for i, e := range call {
		input.Entries[i] = e.PutEventsRequestEntry
	}
	out, err := client.PutEvents(ctx, input)
	switch {
	case err == nil && len(out.Entries) == len(call):
		for i, e := range call {
			errs[e.index] = entryError(out.Entries[i])
		}
		return nil
	case err == nil:
		fault = errUnexpectedResponse
	case !isCausedByEntryContent(err):
		fault = shortenAPIError(err)
	case len(call) == 1:
		errs[call[0].index] = events.Refused(shortenAPIError(err))
		return nil
	default: // the error does not reliably identify the invalid entry, so send each one alone
		for len(call) > 0 && fault == nil {
			fault, call = putEvents(ctx, client, call[:1], errs), call[1:]
		}
	}
	setErrorForEntries(call, errs, fault)
	return fault
}

// setErrorForEntries records err in errs as the result of every event in one PutEvents request.
func setErrorForEntries(call []putEventsEntry, errs []error, err error) {
	for _, e := range call {
		errs[e.index] = err
	}
}

func (s *sender) Close() error {
	s.clients.transport.CloseIdleConnections()
	return nil
}
