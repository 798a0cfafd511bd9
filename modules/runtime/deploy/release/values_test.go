package release_test

import (
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/transport/contract"
)

func TestNeededValues(t *testing.T) {
	t.Parallel()
	tenant := contract.ContextValue[string]{Name: "tenant"}
	bill := newBilling(byNumber, byNumber)
	bill.Module = withTopic(bill.Module, sent)
	program := func(values ...contract.AnyContextValue) []modules.Module {
		needs := modules.NeedsValues(values...)
		return []modules.Module{bill.With(needs), moduleOf("mail").With(modules.Job(sent, postpone), needs)}
	}
	onEachEngine(t, func(t *testing.T, s *site) {
		ctx, err := tenant.With(contract.WithPrincipal(t.Context(), contract.Principal{Subject: "ada"}), "acme") // an actor is no value
		require.NoError(t, err)
		require.Empty(t, s.deploy("1", program()...))
		bill.start(ctx, s, invoice{"1001"})
		s.publish(ctx, sent.Fact(invoice{"1001"}))
		s.setTimer(ctx, sent.Fact(invoice{"1001"}))
		s.setTimer(t.Context(), bill.paid.Fact(invoice{"1001"})) // a signal needs no values
		require.Equal(t, "unchecked bill:tenant (1 waiting event, 1 timer, 1 open run)", s.check("1", program()...))
		require.Empty(t, s.check("2", program(tenant)...))
		require.Empty(t, s.deploy("2", program(tenant)...))

		retyped := program(contract.ContextValue[int]{Name: "tenant"})
		require.Equal(t, "refused bill:tenant (1 open run); refused mail:tenant (1 waiting event, 1 timer)", s.check("3", retyped...))
		renamed := program(contract.ContextValue[string]{Name: "org"})
		require.Equal(t, "bill:org,mail:org", s.deploy("3", renamed...))
		s.accept = []string{"bill:org", "mail:org"}
		require.Empty(t, s.deploy("3", renamed...))
		require.Empty(t, s.deploy("4", renamed...), "the flag is needed only once")
	})
}

func TestHandlerMovesToAModuleThatNeedsAValue(t *testing.T) {
	t.Parallel()
	mail := moduleOf("mail").With(modules.NeedsValues(contract.ContextValue[string]{Name: "tenant"}))
	onEachEngine(t, func(t *testing.T, s *site) {
		require.Empty(t, s.deploy("1", handling(modules.On(sent, postpone)), mail))
		s.publish(t.Context(), sent.Fact(invoice{"1001"}))
		require.Equal(t, "mail:tenant", s.deploy("2", handling(), mail.With(modules.On(sent, postpone), modules.TakeHandler("bill.events", sent))))
	})
}
