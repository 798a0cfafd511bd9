// Package office is a module with the flows of docs/flows.md: a checkout, a subscription, an approval, an import and a campaign. It has no
// routes, and leaves all effects to a [Provider].
package office

import (
	"context"
	"database/sql"
	"time"

	"holon/modules"
	"holon/modules/storage"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
)

const day = 24 * time.Hour

// Provider stands for a bank, a mail server and a catalogue. It does what a request says once for each idempotency key.
type Provider func(ctx context.Context, once contract.Once, request string) error

// Module declares the module.
func Module(provider Provider) modules.Module {
	topics := []contract.AnyTopic{CardWasUpdated, WasApproved, WasRejected, LetterHasEnded}
	return modules.New(contract.Contract{Module: "office", Major: 1, Topics: topics}, modules.Database(nil),
		func(db *sql.DB, outbox *events.Outbox, runs *steps.Store) *Service {
			return &Service{db, outbox, runs, provider}
		},
		newCheckouts, newSubscriptions, newApprovals, newImports, newCampaigns,
		modules.Flow(Buy, (*Checkouts).buy),
		modules.Flow(Subscribe, (*subscriptions).subscribe, modules.Signal(CardWasUpdated, CardWasUpdated.Key)),
		modules.Flow(Approve, (*approvals).approve,
			modules.Signal(WasApproved, WasApproved.Key), modules.Signal(WasRejected, WasRejected.Key)),
		modules.Flow(Import, (*imports).importFile),
		modules.Flow(Announce, (*campaigns).announce, modules.Signal(LetterHasEnded, LetterHasEnded.Key)),
		modules.Flow(sendLetter, (*campaigns).sendLetter))
}

// Service has what all flows of the module use.
type Service struct {
	db       *sql.DB
	outbox   *events.Outbox
	Runs     *steps.Store
	provider Provider
}

// Start starts a run in a transaction of its own, unless its key has one.
func Start[In any](ctx context.Context, s *Service, flow steps.Flow[In], input In) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error {
		_, err := flow.Start(ctx, s.Runs, input)
		return err
	})
}

// Publish publishes an event in a transaction of its own.
func (s *Service) Publish(ctx context.Context, event contract.Fact) error {
	return storage.Transact(ctx, s.db, func(ctx context.Context) error { return s.outbox.Publish(ctx, event) })
}
