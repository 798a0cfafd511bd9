package mailer

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"errors"
	"fmt"
	"io"
	"mime"
	netmail "net/mail"
	"net/textproto"
	"slices"
	"strings"

	gomail "github.com/wneessen/go-mail"

	"holon/modules/mail"
)

// draft is a message that is safe to encode: its addresses are parsed, and its texts are cleaned.
type draft struct {
	mail.Message
	from                 *netmail.Address
	to, cc, bcc, replyTo []*netmail.Address
	// tenantID is empty unless the mail is sent for one tenant.
	tenantID string
}

// newDraft checks a message. It refuses an invalid address, because a guess could send the mail to a stranger. It mends all other text, so
// that an odd subject or file name does not keep a mail from being sent.
func newDraft(from string, m mail.Message) (d draft, err error) {
	if d.from, err = parseAddress(from); err != nil {
		return draft{}, unavailable(fmt.Errorf("the sender %w", err))
	}
	if err := d.parseAddresses(m); err != nil {
		return draft{}, undeliverable(err)
	}
	d.Message = m
	d.Subject = cleanLine(m.Subject, maxSubjectBytes)
	d.Attachments = nil
	for _, a := range m.Attachments {
		d.Attachments = append(d.Attachments, mail.Attachment{Name: cleanFileName(a.Name), ContentType: cleanContentType(a.ContentType), Data: a.Data})
	}
	return d, nil
}

func (d *draft) parseAddresses(m mail.Message) error {
	var errs []error
	parse := func(field string, texts ...string) (list []*netmail.Address) {
		for _, text := range texts {
			a, err := parseAddress(text)
			if err != nil {
				errs = append(errs, fmt.Errorf("an entry of %s %w", field, err))
			}
			list = append(list, a)
		}
		return list
	}
	d.to = parse("To", m.To...)
	d.cc = parse("Cc", m.Cc...)
	d.bcc = parse("Bcc", m.Bcc...)
	if m.ReplyTo != "" {
		d.replyTo = parse("ReplyTo", m.ReplyTo)
	}
	switch {
	case len(errs) > 0:
		return errs[0]
	case len(d.recipients()) == 0:
		return errors.New("the message has no recipient: set To")
	}
	return nil
}

func (d draft) recipients() []*netmail.Address { return slices.Concat(d.to, d.cc, d.bcc) }

// encode converts the draft to a message of the go-mail library. The encoding applies to the text and the HTML.
func (d draft) encode(encoding gomail.Encoding) *gomail.Msg {
	msg := gomail.NewMsg(gomail.WithEncoding(encoding), gomail.WithNoDefaultUserAgent())
	msg.FromMailAddress(d.from)
	msg.ToMailAddress(d.to...)
	msg.CcMailAddress(d.cc...)
	msg.BccMailAddress(d.bcc...)
	msg.ReplyToMailAddress(d.replyTo...)
	msg.Subject(encodeSubject(d.Subject))
	msg.SetMessageIDWithValue(d.messageID())
	msg.SetGenHeader("Auto-Submitted", "auto-generated")
	if d.Text != "" || d.HTML == "" {
		msg.AddAlternativeString(gomail.TypeTextPlain, cleanBody(d.Text))
	}
	if d.HTML != "" {
		msg.AddAlternativeString(gomail.TypeTextHTML, cleanBody(d.HTML))
	}
	var files []*gomail.File
	for _, a := range d.Attachments {
		files = append(files, encodeAttachment(a))
	}
	msg.SetAttachments(files)
	return msg
}

// messageID returns an ID at the sender's domain. The library's default would reveal this machine's name.
func (d draft) messageID() string {
	domain := d.from.Address[strings.LastIndex(d.from.Address, "@"):]
	if d.ID == "" {
		return rand.Text() + domain
	}
	// Mailboxes drop a mail with a known ID. So two different mails must not share one, even if their modules have chosen the same.
	identity := fmt.Appendf(nil, "%q %q %q", d.ID, d.recipients(), d.Subject)
	if d.tenantID != "" {
		identity = fmt.Appendf(identity, " %q", d.tenantID)
	}
	sum := sha256.Sum256(identity)
	return fmt.Sprintf("%x%s", sum[:16], domain)
}

// encodeAttachment sets the headers itself, because the library would put a name that is not ASCII into a form that MIME forbids.
func encodeAttachment(a mail.Attachment) *gomail.File {
	return &gomail.File{
		Name: a.Name,
		Header: textproto.MIMEHeader{
			"Content-Type":        {a.ContentType},
			"Content-Disposition": {mime.FormatMediaType("attachment", map[string]string{"filename": a.Name})},
		},
		Writer: func(w io.Writer) (int64, error) { return bytes.NewReader(a.Data).WriteTo(w) },
	}
}
