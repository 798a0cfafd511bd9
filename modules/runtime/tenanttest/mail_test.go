package tenanttest_test

import (
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/fx"

	"holon/modules"
	"holon/modules/mail"
	"holon/modules/modulestest"
	"holon/modules/runtime/messaging/mailer/smtptest"
	"holon/transport/contract"
)

func TestTenantsShareNoMessageID(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	// start returns a function that mails an invoice as a tenant, and returns the mail's ID.
	start := func(parts ...any) func(id string) string {
		var sender mail.Sender
		billing := modules.New(contract.Contract{Module: "billing", Major: 1}, append(parts, fx.Invoke(func(s mail.Sender) { sender = s }))...)
		modulestest.Start(t, modulestest.InProcess, []modules.Module{billing}, modulestest.MailServer(server.Addr, "shop@example.com"))
		return func(id string) string {
			require.NoError(t, sender.Send(as(t, id), mail.Message{ID: "invoice-1001", To: []string{"ada@example.com"}, Subject: "Invoice"}))
			return server.Next(t).Header.Get("Message-ID")
		}
	}
	send := start(modules.Tenant(tenant))
	ofA := send("a")
	require.Equal(t, ofA, send("a"))
	require.NotEqual(t, ofA, send("b"))

	sendWithoutTenants := start()
	require.Equal(t, "<4b361bf0888907d301f390d2eb2289c9@example.com>", sendWithoutTenants("a"), "the ID that release 0.6 gives")
}
