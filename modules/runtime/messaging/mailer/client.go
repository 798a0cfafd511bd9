package mailer

import (
	"cmp"
	"context"
	"crypto/x509"
	"log/slog"
	"path/filepath"

	"holon/modules/mail"
	"holon/transport/runtime/calls/callctx"
	"holon/transport/runtime/tenancy"
)

// folderSender is the sender of mails if the settings name none. A server always has a sender, so it appears only in files.
const folderSender = "no-reply@localhost"

// Client implements mail.Sender. A node has one Client, and each module gets a copy from [Client.For].
type Client struct {
	Settings Settings
	// Roots are the trusted authorities; nil means those of the system.
	Roots *x509.CertPool
	// DataDir is the node's data dir, which has the folder for mails.
	DataDir string
	// InDevelopment is true under the commands dev, demo and chaos, and in tests. Without a server, the client then writes files.
	InDevelopment bool
	// Mailbox is nil except in tests. It records the mails that are written into the folder.
	Mailbox *Mailbox
	// Tenant is the program's tenant. It also applies to the mails that a shared module sends for a tenant.
	Tenant tenancy.Name

	label string
	log   *slog.Logger
}

// For returns a copy of the client that logs to log, and ends the names of its files with label.
func (c Client) For(label string, log *slog.Logger) Client {
	c.label = label
	c.log = log
	return c
}

// HasServer reports whether the settings name a mail server.
func (c Client) HasServer() bool { return c.Settings.Addr != "" }

// WarnIfNotSetUp logs a warning if every Send will fail, because the node has no server and may not use the folder.
func (c Client) WarnIfNotSetUp() {
	if !c.HasServer() && !c.InDevelopment {
		c.log.Warn("a module takes a mail.Sender, but this node has no mail server: sending will fail, and jobs will wait", "hint", setupHint)
	}
}

// Send implements mail.Sender.
func (c Client) Send(ctx context.Context, m mail.Message) error {
	if callctx.InTransaction(ctx) {
		return errInTransaction
	}
	d, err := newDraft(cmp.Or(c.Settings.From, folderSender), m)
	if err != nil {
		return err
	}
	d.tenantID = c.Tenant.Of(ctx).ID
	switch {
	case c.HasServer():
		return smtpServer{Settings: c.Settings, roots: c.Roots}.send(ctx, d)
	case !c.InDevelopment:
		return errNotSetUp
	case c.Mailbox != nil:
		return c.Mailbox.receive(d.Message, func() error { return c.writeFile(ctx, d) })
	default:
		return c.writeFile(ctx, d)
	}
}

func (c Client) writeFile(ctx context.Context, d draft) error {
	f := folder(filepath.Join(c.DataDir, "mail"))
	path, err := f.write(d, c.label)
	if err != nil {
		return err
	}
	c.log.InfoContext(ctx, "mail written to a file and not sent, because smtp.addr is not set", "file", path)
	if err := f.removeOldestFiles(); err != nil {
		c.log.WarnContext(ctx, "old mail files not removed", "err", err)
	}
	return nil
}
