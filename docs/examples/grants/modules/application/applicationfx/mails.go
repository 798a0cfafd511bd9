package applicationfx

import (
	"context"
	_ "embed"
	"fmt"
	"html/template"
	"strings"

	"holon/modules/mail"
	"holon/modules/org"
	"holon/modules/user"
	"holon/transport/status"

	"grants/modules/application"
)

//go:embed terms.txt
var terms []byte

// mailer writes to applicants. Only jobs and steps call it, so holon retries a mail until the mail server takes it.
type mailer struct {
	store  *store
	users  user.Service
	orgs   org.Service
	sender mail.Sender
}

func newMailer(s *store, users user.Service, orgs org.Service, sender mail.Sender) *mailer {
	return &mailer{s, users, orgs, sender}
}

// statusTexts has the statuses that an applicant hears of by mail, apart from an award.
var statusTexts = map[application.Status]string{
	application.Submitted: "We have received your application. We will write again when we have decided.",
	application.Rejected:  "We are sorry: we have decided not to fund your project.",
	application.Cancelled: "We are sorry: we had to cancel your application, and cannot fund your project.",
}

func (m *mailer) reportStatus(ctx context.Context, e application.Event) error {
	text, isNews := statusTexts[e.Status]
	if !isNews {
		return nil
	}
	a, err := m.store.get(ctx, e.ID)
	if err != nil {
		return err
	}
	return m.send(ctx, a, mail.Message{Subject: fmt.Sprintf("Application %s: %s", e.Status, a.Title), Text: text})
}

func (m *mailer) remindOfDraft(ctx context.Context, e application.Event) error {
	a, err := m.store.get(ctx, e.ID)
	if err != nil || a.Status != application.Draft { // a retry can come after the submission
		return err
	}
	return m.send(ctx, a, mail.Message{Subject: "Still a draft: " + a.Title, Text: "We can read your application only after you submit it."})
}

var awardLetter = template.Must(template.New("letter").Parse(
	`<p>Dear {{.Name}},</p><p>We award <b>{{.Amount}}</b> to your project <i>{{.Title}}</i>. The terms are attached.</p>`))

func (m *mailer) sendAwardLetter(ctx context.Context, a application.Application) error {
	amount := euros(*a.GrantedCents)
	var html strings.Builder
	if err := awardLetter.Execute(&html, map[string]string{"Name": a.Applicant, "Amount": amount, "Title": a.Title}); err != nil {
		return err
	}
	return m.send(ctx, a, mail.Message{
		Subject:     "Grant awarded: " + a.Title,
		Text:        fmt.Sprintf("Dear %s,\n\nWe award %s to your project %q. The terms are attached.", a.Applicant, amount, a.Title),
		HTML:        html.String(),
		Attachments: []mail.Attachment{{Name: "terms.txt", ContentType: "text/plain; charset=utf-8", Data: terms}},
	})
}

// send mails to the applicant's current address, and adds the foundation to the subject. A deleted account gets no mail.
func (m *mailer) send(ctx context.Context, a application.Application, message mail.Message) error {
	applicant, err := m.users.Get(ctx, user.GetRequest{ID: a.Owner})
	if status.CodeOf(err) == status.NotFound {
		return nil
	}
	if err != nil {
		return err
	}
	foundation, err := m.orgs.Get(ctx, struct{}{})
	if err != nil {
		return err
	}
	message.To = []string{mail.Address(applicant.Name, applicant.Email)}
	message.Subject += " (" + foundation.Name + ")"
	return m.sender.Send(ctx, message)
}

func euros(cents int64) string { return fmt.Sprintf("€%d.%02d", cents/100, cents%100) }
