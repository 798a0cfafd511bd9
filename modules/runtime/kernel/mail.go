package kernel

import (
	"cmp"
	"log/slog"

	"go.uber.org/fx"

	"holon/modules/mail"
	"holon/modules/runtime/messaging/mailer"
)

// optionalMailbox is an fx parameter struct. Only package modulestest supplies a mailbox.
type optionalMailbox struct {
	fx.In

	Mailbox *mailer.Mailbox `optional:"true"`
}

// newMailClient returns the node's mail client.
func newMailClient(p Placement, n Node, test optionalMailbox) *mailer.Client {
	settings := cmp.Or(p.SMTP, mailer.DefaultSettings())
	inDevelopment := p.InDevelopment || test.Mailbox != nil
	return &mailer.Client{
		Settings: settings, Roots: n.Roots, DataDir: n.DataDir, InDevelopment: inDevelopment, Mailbox: test.Mailbox,
		Tenant: ProgramTenants(p.All).Name(),
	}
}

// newMailSender returns the sender of one module, or of its routes. Its warning waits for the module's start, so that commands which only
// inspect the program do not print it.
func newMailSender(shared *mailer.Client, module enclosingModuleName, log *slog.Logger, lifecycle fx.Lifecycle) mail.Sender {
	client := shared.For(string(module), log)
	lifecycle.Append(fx.StartHook(client.WarnIfNotSetUp))
	return client
}
