package release_test

import (
	"context"
	"crypto/rand"
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/storage/steps"
)

// These are later forms of invoice.
type (
	withTenant         struct{ Tenant, Number string }
	withOptionalTenant struct {
		Tenant string `json:",omitempty"`
		Number string
	}
	withCopy struct {
		Number string
		IsCopy bool
	}
	withConvertedTenant withTenant
	withID              struct{ ID string }
	withTenantAndID     struct{ Tenant, ID string }
	Head                invoice
	withHead            struct{ Head }
)

func (withConvertedTenant) ConvertFromV1(old invoice) withConvertedTenant {
	return withConvertedTenant{"acme", old.Number}
}

func (withID) ConvertFromV1(old invoice) withID { return withID{old.Number} }

func (withTenantAndID) ConvertFromV1(old invoice) withTenantAndID {
	return withTenantAndID{ID: old.Number}
}

func byTenantAndID(i withTenantAndID) string       { return path.Join(i.Tenant, i.ID) }
func byTenant(i withTenant) string                 { return i.Tenant + "/" + i.Number }
func byTenantIfAny(i withTenant) string            { return path.Join(i.Tenant, i.Number) }
func byOptionalTenant(i withOptionalTenant) string { return path.Join(i.Tenant, i.Number) }
func byID(i withID) string                         { return "no. " + i.ID }
func withPrefix(i invoice) string                  { return "no. " + i.Number }

// byCopy differs from byNumber only in a field that the recorded digest leaves at zero.
func byCopy(i withCopy) string {
	if i.IsCopy {
		return i.Number + " copy"
	}
	return i.Number
}

// withoutZeros differs from byNumber only for real values.
func withoutZeros(i invoice) string { return strings.ReplaceAll(i.Number, "0", "") }

func billingBy[T any](key func(T) string) modules.Module { return newBilling(key, key).Module }
func timersBy[T any](key func(T) string) modules.Module {
	return moduleOf("bill", topicOf("bill.due", key))
}

func TestChangedKeyOfAFlow(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		first := newBilling(byNumber, byNumber)
		require.Empty(t, s.deploy("1", first.Module))
		require.Equal(t, "unsafe bill.collect:key", s.check("2", billingBy(byTenant)))
		first.start(t.Context(), s, invoice{"1001"})
		first.start(t.Context(), s, invoice{"1002"})
		s.publish(t.Context(), first.paid.Fact(invoice{"1002"}))
		s.publish(t.Context(), first.paid.Fact(invoice{"1003"}))
		s.awaitRuns(1, steps.Done)

		for _, next := range []modules.Module{billingBy(byTenant), billingBy(byTenantIfAny), billingBy(byOptionalTenant), billingBy(byTenantAndID)} {
			require.Equal(t, "refused bill.collect:key (1 open run, 1 finished run, 1 early signal)", s.check("1", next))
			require.Equal(t, "bill.collect:key", s.deploy("2", next))
		}
		require.Equal(t, "refused bill.collect:key (1 open run, 1 early signal)", s.check("2", newBilling(byNumber, withPrefix).Module))
		require.Equal(t, "unsafe bill.collect:key (1 open run, 1 finished run, 1 early signal)", s.check("1", billingBy(withoutZeros)))

		// This is the remedy. It holds although callers now fill in the tenant.
		onlyNewInvoices := func(i withTenant) string {
			if strings.HasPrefix(i.Number, "1") {
				return i.Number
			}
			return byTenant(i)
		}
		require.Equal(t, "refused bill.collect:key (1 open run, 1 early signal)", s.check("2", newBilling(onlyNewInvoices, byTenant).Module))
		second := newBilling(onlyNewInvoices, onlyNewInvoices)
		require.Empty(t, s.deploy("2", second.Module))
		s.publish(t.Context(), second.paid.Fact(withTenant{"acme", "1001"}))
		require.False(t, second.start(t.Context(), s, withTenant{"", "1002"}))
		s.write(t.Context(), func(ctx context.Context) error {
			_, err := second.collect.Start(ctx, s.runs, withTenant{"acme", "1002"})
			require.ErrorContains(t, err, "run_key_reused", "the stored input has no tenant")
			return nil
		})
		require.True(t, second.start(t.Context(), s, withTenant{"acme", "1003"}))
		require.True(t, second.start(t.Context(), s, withTenant{"acme", "2001"}))
		s.awaitRuns(3, steps.Done)

		require.Equal(t, "bill.collect:key", s.deploy("1", first.Module), "going back would miss the new run")
		s.accept = []string{"bill.collect:key"}
		require.Empty(t, s.deploy("1", first.Module))
		require.Empty(t, s.deploy("3", first.Module), "the flag is needed only once")
		require.Contains(t, s.check("4", first.Module), "unchecked bill.collect:key (1 open run)")
		require.Equal(t, "bill.collect:key", s.deploy("4", billingBy(withPrefix)), "it does not cover another change")
	})
}

func TestSignalWithOtherFieldsThanTheInput(t *testing.T) {
	t.Parallel()
	type payment struct{ Invoice, Receipt string }
	onlyNew := func(number string) string {
		if number == "1001" {
			return "no. " + number
		}
		return "new " + number
	}
	onEachEngine(t, func(t *testing.T, s *site) {
		first := newBilling(withPrefix, func(p payment) string { return "no. " + p.Invoice })
		require.Empty(t, s.deploy("1", first.Module))
		first.start(t.Context(), s, invoice{"1001"})
		require.Equal(t, "bill.collect:key", s.deploy("2", newBilling(withPrefix, func(p payment) string { return "#" + p.Invoice }).Module))
		tolerant := newBilling(withPrefix, func(p payment) string { return "no. " + strings.ToUpper(p.Invoice) })
		require.Equal(t, "unsafe bill.collect:key", s.check("2", tolerant.Module))
		second := newBilling(func(i invoice) string { return onlyNew(i.Number) }, func(p payment) string { return onlyNew(p.Invoice) })
		require.Empty(t, s.deploy("2", second.Module))
	})
}

func TestSignalOnItsWayLacksAFieldOfTheKey(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		first := newBilling(byNumber, byNumber)
		require.Empty(t, s.deploy("1", first.Module))
		s.setTimer(t.Context(), first.paid.Fact(invoice{"1001"}))
		require.Equal(t, "refused bill.collect:key (1 timer)", s.check("2", billingBy(byTenant)))
	})
}

func TestSignalWaitsInAnotherModule(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		require.Empty(t, s.deploy("1", bankAndBill(byNumber)...))
		s.setTimer(t.Context(), topicOf("bank.paid", byNumber).Fact(invoice{"1001"}))
		require.Equal(t, "bill.collect:key", s.deploy("2", bankAndBill(byTenant)...))
	})
}

func bankAndBill[T any](key func(T) string) []modules.Module {
	paid := topicOf("bank.paid", func(T) string { return "all" })
	collect := modules.Flow(steps.Flow[T]{Name: "bill.collect", Key: key}, func(*steps.Run, T) error { return nil }, modules.Signal(paid, key))
	return []modules.Module{moduleOf("bank", paid), moduleOf("bill").With(collect)}
}

func TestChangedKeyOfTimers(t *testing.T) {
	t.Parallel()
	onEachEngine(t, func(t *testing.T, s *site) {
		require.Empty(t, s.deploy("1", timersBy(byNumber)))
		s.setTimer(t.Context(), topicOf("bill.due", byNumber).Fact(invoice{"1001"}))
		if s.server != nil {
			require.Equal(t, "bill.due:key", s.replica().deploy("2", timersBy(withPrefix)))
		}
		for _, next := range []modules.Module{timersBy(byTenant), timersBy(byTenantIfAny), timersBy(byOptionalTenant), timersBy(byCopy)} {
			require.Equal(t, "bill.due:key", s.deploy("2", next))
		}
		require.Equal(t, "unsafe bill.due:key (1 timer)", s.check("1", timersBy(withoutZeros)))
		require.Empty(t, s.deploy("2", timersBy(withoutZeros)))
		s.awaitRows(1, `timers WHERE key = '1001'`)
		require.Empty(t, s.deploy("3", timersBy(func(i withConvertedTenant) string { return byTenant(withTenant(i)) })))
		s.awaitRows(1, `timers WHERE key = 'acme/1001'`)
	})
}

// requireSameKeys checks a release on a run and a timer of the release before.
func requireSameKeys[Old, New any](t *testing.T, name string, value Old, before func(Old) string, after func(New) string) {
	t.Helper()
	t.Run(name, func(t *testing.T) {
		t.Parallel()
		onEachEngine(t, func(t *testing.T, s *site) {
			first := newBilling(before, before)
			first.Module = withTopic(first.Module, topicOf("bill.due", before))
			require.Empty(t, s.deploy("1", first.Module))
			first.start(t.Context(), s, value)
			s.setTimer(t.Context(), topicOf("bill.due", before).Fact(value))
			s.awaitRuns(1, steps.Waiting)
			second := billingBy(after)
			second = withTopic(second, topicOf("bill.due", after))
			require.Empty(t, s.check("2", second))
		})
	})
}

func TestNoChangeOfAKey(t *testing.T) {
	t.Parallel()
	random := func(invoice) string { return rand.Text() }
	inMilliseconds := func(i invoice) string { return fmt.Sprint(i.Number, time.Now().UnixMilli()) }
	daysAgo := func(days int) func(invoice) string {
		return func(i invoice) string { return i.Number + time.Now().AddDate(0, 0, -days).Format(time.DateOnly) }
	}
	requireSameKeys(t, "random", invoice{"1001"}, random, random)
	requireSameKeys(t, "time", invoice{"1001"}, inMilliseconds, inMilliseconds)
	requireSameKeys(t, "date", invoice{"1001"}, daysAgo(1), daysAgo(0))
	requireSameKeys(t, "long", invoice{strings.Repeat("1", 3000)}, byNumber, func(i withHead) string { return i.Number })
	requireSameKeys(t, "embedded", invoice{"1001"}, byNumber, func(i withHead) string { return i.Number })
	requireSameKeys(t, "converted", invoice{"1001"}, withPrefix, byID)
	requireSameKeys(t, "converted zero", invoice{}, withPrefix, byID)
	requireSameKeys(t, "unused field", invoice{"1001"}, byNumber, func(i withTenant) string { return i.Number })
	requireSameKeys(t, "omitted field", withOptionalTenant{Number: "1001"}, byOptionalTenant, byOptionalTenant)
}

func TestFirstTenantKeepsItsKeys(t *testing.T) {
	t.Parallel()
	key := func(i withConvertedTenant) string { return strings.TrimPrefix(byTenant(withTenant(i)), "acme/") }
	onEachEngine(t, func(t *testing.T, s *site) {
		first, second := newBilling(byNumber, byNumber), newBilling(key, key)
		require.Empty(t, s.deploy("1", first.Module))
		first.start(t.Context(), s, invoice{"1001"})
		s.publish(t.Context(), first.paid.Fact(invoice{"1002"}))
		s.awaitRuns(1, steps.Waiting)
		require.Empty(t, s.deploy("2", second.Module))
		s.publish(t.Context(), second.paid.Fact(withConvertedTenant{"acme", "1001"}))
		require.True(t, second.start(t.Context(), s, withConvertedTenant{"acme", "1002"}))
		require.True(t, second.start(t.Context(), s, withConvertedTenant{"other", "1001"}))
		s.awaitRuns(2, steps.Done)
		require.Equal(t, "bill.collect:key", s.deploy("1", first.Module), "going back would miss the run of the other tenant")
	})
}
