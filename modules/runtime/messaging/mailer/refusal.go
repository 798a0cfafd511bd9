package mailer

import (
	"errors"
	"regexp"
	"slices"
	"strings"

	gomail "github.com/wneessen/go-mail"
)

var (
	// replyStart matches a reply's code, and its enhanced status code (RFC 3463). Many servers send that without announcing it.
	replyStart = regexp.MustCompile(`^([45]\d\d)(?: "?([45]\.\d+\.\d+))?`)

	// recipientCodes mean: no such mailbox, no such domain, bad syntax, moved, a domain that accepts no mail, and a disabled mailbox.
	recipientCodes = []string{"5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10", "5.2.1"}
	// recipientPhrases count only in a reply to RCPT that has no enhanced code.
	recipientPhrases = regexp.MustCompile(`(?i)(unknown|no such) (user|mailbox|recipient)|(user|mailbox|recipient) (unknown|not found|does not exist)`)

	// accountCodes mean: a login is needed, the login has failed, and a bad address or domain of the sender.
	accountCodes = []string{"530", "535", "5.7.8", "5.1.7", "5.1.8", "4.1.7", "4.1.8"}
	// accountPhrases are for the faults of the account that have no code of their own.
	accountPhrases = regexp.MustCompile(`(?i)relay(ing| access)? (denied|not permitted|not allowed)|unable to relay|` +
		`authentication (is )?required|not authenticated|address is not verified|sender (address rejected|verify failed)|` +
		`helo command rejected|(sending|daily message) (quota|limit|rate)`)
)

// refusal is a server's negative reply to a command. The command alone does not show who is at fault: a server reports a missing login
// in its reply to RCPT, and a spent quota after the data.
type refusal struct {
	command gomail.SendErrReason
	// enhancedCode may be empty. If several recipients are refused, both codes are those of the first.
	code, enhancedCode string
	text               string
}

// refusalOf returns the reply that an error of the library quotes. text is the error's text without the recipients, whose addresses could
// look like a phrase. Any failure of the command MAIL counts, because nothing of the message was sent yet.
func refusalOf(err error, text string) (r refusal, ok bool) {
	sendErr, ok := errors.AsType[*gomail.SendError](err)
	if !ok {
		return r, false
	}
	r = refusal{command: sendErr.Reason, text: strings.TrimPrefix(text, sendErr.Reason.String()+": ")}
	codes := replyStart.FindStringSubmatch(r.text)
	if codes == nil {
		return r, r.command == gomail.ErrSMTPMailFrom
	}
	r.code = codes[1]
	r.enhancedCode = codes[2]
	return r, true
}

// blamesRecipient reports whether no retry can deliver the mail.
func (r refusal) blamesRecipient() bool {
	switch {
	case r.isTemporary(), r.command == gomail.ErrSMTPMailFrom:
		return false
	case r.enhancedCode != "":
		return slices.Contains(recipientCodes, r.enhancedCode)
	default:
		return r.command == gomail.ErrSMTPRcptTo && recipientPhrases.MatchString(r.text) && !r.blamesAccount()
	}
}

// isOutage reports whether the refusal ends by itself, or when an operator mends the account.
func (r refusal) isOutage() bool { return r.blamesAccount() || r.isTemporary() && !r.concernsMailbox() }

// concernsMailbox reports whether the enhanced code is about a recipient's address or mailbox. Such a refusal may last, although it says
// otherwise, as for a mistyped domain.
func (r refusal) concernsMailbox() bool {
	return r.command == gomail.ErrSMTPRcptTo && (strings.HasPrefix(r.enhancedCode, "4.1.") || strings.HasPrefix(r.enhancedCode, "4.2."))
}

func (r refusal) isTemporary() bool { return strings.HasPrefix(r.code, "4") }

func (r refusal) blamesAccount() bool {
	hasCode := slices.Contains(accountCodes, r.code) || slices.Contains(accountCodes, r.enhancedCode)
	return r.command == gomail.ErrSMTPMailFrom || hasCode || accountPhrases.MatchString(r.text)
}
