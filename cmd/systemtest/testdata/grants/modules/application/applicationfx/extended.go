package applicationfx

import (
	"context"
	"fmt"
	"net/http"
	"strconv"

	"holon/modules"
	"holon/modules/org"
	"holon/modules/storage/steps"
	"holon/transport/contract"
	"holon/transport/events"
	"holon/transport/status"
	"holon/transport/web"

	"grants/modules/application"
	"grants/modules/bank"
	"grants/modules/budget"
	"grants/release"
)

// reference is a review by an outside referee, which arrives through a webhook.
type reference struct {
	ID         int64  `json:"id"`
	Foundation string `json:"foundation"`
}

func (r reference) key() string { return strconv.FormatInt(r.ID, 10) }

var (
	wasReferred = contract.Topic[reference]{Name: "application.referred", Schema: 1, Key: reference.key}

	// neededValues are the context values without which the module's job and step fail.
	neededValues = declareValues()

	runKeyPrefix   = release.Choose("prefix the keys of runs", "north/", "")
	testMigrations = release.Migrations("application")
)

// ExtendedModule is Module with further context values, an inbound and a public topic, and a job that calls the bank.
func ExtendedModule() modules.Module {
	application.Contract.Topics = append(application.Contract.Topics, wasReferred)
	var needed []contract.AnyContextValue
	for _, value := range neededValues {
		needed = append(needed, value)
	}
	return Module().With(
		modules.NeedsValues(needed...),
		modules.RouteMiddleware(setValues),
		modules.Inbound(wasReferred),
		modules.TenantOf(wasReferred, org.Current, func(r reference) string { return r.Foundation }),
		modules.On(wasReferred, countReference),
		modules.Public(application.WasDecided),
		modules.Job(application.WasDecided, payFee),
	)
}

func declareValues() []contract.ContextValue[string] {
	values := []contract.ContextValue[string]{{Name: release.Choose("rename a value", "branch", "office")}}
	if release.Is("introduce a value") {
		values = append(values, contract.ContextValue[string]{Name: "region"})
	}
	return values
}

func withValues(ctx context.Context) (_ context.Context, err error) {
	for _, value := range neededValues {
		ctx, err = value.With(ctx, "north")
		if err != nil {
			return nil, err
		}
	}
	return ctx, nil
}

func setValues(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		ctx, err := withValues(r.Context())
		if err != nil {
			web.WriteProblem(w, r, err)
			return
		}
		next.ServeHTTP(w, r.WithContext(ctx))
	})
}

func runKeyOf(e application.Event) string { return runKeyPrefix + e.Key() }

// countReference signals the application's run. A draft has no run yet, so its signal is early.
func countReference(ctx context.Context, r reference, s *store) error {
	ctx, err := withValues(ctx)
	if err != nil {
		return err
	}
	a, err := s.get(ctx, r.ID)
	if err != nil {
		return err
	}
	if err := s.outbox.Publish(ctx, application.WasReviewed.Fact(eventOf(a))); err != nil {
		return err
	}
	return release.RecordOnCommit(ctx, "application %d: has a reference", r.ID)
}

// payFee is a job that makes up its idempotency key.
func payFee(ctx context.Context, e application.Event, client bank.Client) error {
	purpose := fmt.Sprint("fee ", e.ID)
	return pay(ctx, client, bank.NewOrder(contract.Once{Key: purpose}, purpose, 25))
}

// transferAward is a step of the flow, with a refund as its undo.
func (w *awarder) transferAward(r *steps.Run, award budget.Award) error {
	transfer := func(ctx context.Context, once contract.Once, a budget.Award) error {
		return pay(ctx, w.bank, bank.NewOrder(once, fmt.Sprint("award ", a.ApplicationID), a.Cents))
	}
	refund := func(_ context.Context, _ contract.Once, a budget.Award) error {
		release.Record("award %d: refunded", a.ApplicationID)
		return nil
	}
	return steps.Exec(r, "transfer", transfer, award, steps.Undo(refund))
}

// pay fails after its call during the outage, so its retry needs the stored reply. It then tries the same key with another order.
func pay(ctx context.Context, client bank.Client, order bank.Order) error {
	for _, value := range neededValues {
		if _, err := value.Of(ctx); err != nil {
			return events.Permanent(err)
		}
	}
	receipt, err := client.Transfer(ctx, order)
	if err != nil {
		return err
	}
	if err := release.Outage(); err != nil {
		return err
	}
	release.Record("%s: the receipt says %d", order.Purpose, receipt.Paid)

	_, err = client.Transfer(ctx, bank.NewOrder(order.Once, "another purpose", order.Cents))
	if status.CodeOf(err) != status.Invalid {
		release.Record("%s: another order with its key is not refused: %v", order.Purpose, err)
	}
	return nil
}
