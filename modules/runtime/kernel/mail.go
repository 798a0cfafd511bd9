package kernel

import (
	"cmp"
	"log/slog"
	"net"
	"slices"

	"go.uber.org/fx"

	"holon/modules/mail"
	"holon/modules/runtime/kernel/wiring"
	"holon/modules/runtime/messaging/mailer"
)

// optionalMailbox is an fx parameter struct. Only package modulestest supplies a mailbox.
type optionalMailbox struct {
	fx.In

	Mailbox *mailer.Mailbox `optional:"true"`
}

// MaySendMail reports whether the module's implementation takes the node's mail client, or has options of fx that might.
func (m Module) MaySendMail() bool {
	usage := wiring.InspectOptions(m.Implementation)
	return usage.HasRaw || slices.Contains(usage.Takes, wiring.KeyOf[mail.Sender]()) || slices.Contains(usage.Takes, wiring.KeyOf[*mailer.Client]())
}

// LocalURL returns the address at which a browser on this machine reaches the gateway, for links in mails during development. If the node
// has no public port, it assumes a gateway at the port of the setting http.addr.
func (n Node) LocalURL() string {
	if addr := n.Ports.All()["http"]; addr != "" {
		return "http://" + addr
	}
	host, port, err := net.SplitHostPort(n.HTTPAddr)
	if err != nil || port == "0" {
		host, port = "", "8080"
	}
	if !mailer.IsLoopback(host) {
		host = "127.0.0.1"
	}
	return "http://" + net.JoinHostPort(host, port)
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
