package main

import (
	"context"
	"testing"

	"github.com/stretchr/testify/require"

	"holon/modules"
	"holon/modules/mail"
	"holon/modules/modulestest"
	"holon/transport/contract"
)

type IssuedInvoice struct{ Number, Name, Email string }

var invoiceWasIssued = contract.Topic[IssuedInvoice]{Name: "billing.issued", Schema: 1, Key: func(i IssuedInvoice) string { return i.Number }}

type billing struct{ sender mail.Sender }

func newBilling(sender mail.Sender) *billing { return &billing{sender: sender} }

func (b *billing) mailInvoice(ctx context.Context, i IssuedInvoice) error {
	return b.sender.Send(ctx, mail.Message{
		To:          []string{mail.Address(i.Name, i.Email)},
		Subject:     "Your invoice " + i.Number,
		Text:        "Dear " + i.Name + ",\n\nyour invoice is attached.\n",
		Attachments: []mail.Attachment{{Name: i.Number + ".pdf", ContentType: "application/pdf", Data: render(i)}},
		ID:          "invoice-" + i.Number,
	})
}

// render stands in for a PDF library.
func render(i IssuedInvoice) []byte { return []byte("%PDF " + i.Number) }

func TestInvoiceIsMailed(t *testing.T) {
	t.Parallel()
	m := modules.New(contract.Contract{Module: "billing", Major: 1, Topics: []contract.AnyTopic{invoiceWasIssued}}, newBilling,
		modules.Inbound(invoiceWasIssued), modules.Job(invoiceWasIssued, (*billing).mailInvoice))
	n := modulestest.Start(t, modulestest.InProcess, []modules.Module{m})
	n.Feed(t, invoiceWasIssued, "1", IssuedInvoice{Number: "17", Name: "Ada", Email: "ada@example.com"})

	n.AwaitEvents(t)
	mails := n.Mails(t)
	require.Len(t, mails, 1)
	require.Equal(t, "Your invoice 17", mails[0].Subject)
}
