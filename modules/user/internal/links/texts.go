package links

import (
	"fmt"
	"net/url"
	"strings"
	"time"

	"holon/modules/user"
)

// Texts writes the link, the subject and the text of a mail.
type Texts struct {
	// ResetPage and VerifyPage are the absolute URLs that links lead to.
	ResetPage, VerifyPage string
	// Rewrite is the program's change to each mail, or nil.
	Rewrite func(user.Mail) user.Mail
}

// compose leaves the account's name out: whoever signs up with another person's address would choose what that person reads.
func (t Texts) compose(m user.Mail, token string) user.Mail {
	site := t.ResetPage
	if u, err := url.Parse(site); err == nil {
		site = u.Host
	}
	switch m.Kind {
	case user.MailReset:
		m.Link = linkWithToken(t.ResetPage, token)
		m.Subject = "Reset your password at " + site
		m.Text = fmt.Sprintf("Open this link to set a new password for your account at %s:\n\n%s\n\n"+
			"The link works once, for %s. If you did not ask for it, ignore this mail: your password stays as it is.\n",
			site, m.Link, formatDuration(m.ValidFor))
	case user.MailVerification:
		m.Link = linkWithToken(t.VerifyPage, token)
		m.Subject = "Verify your address at " + site
		m.Text = fmt.Sprintf("Open this link to verify the address of your account at %s:\n\n%s\n\n"+
			"The link works once, for %s. If you have no account there, ignore this mail.\n", site, m.Link, formatDuration(m.ValidFor))
	case user.MailPasswordChanged:
		m.Subject = "Your password at " + site + " was changed"
		m.Text = "The password of your account at " + site + " was changed.\n\n" +
			"If you did not do this, reset your password now and tell the people who run the service.\n"
	case user.MailEmailChanged:
		m.Subject = "Your address at " + site + " was changed"
		m.Text = "Your account at " + site + " now has another email address.\n\n" +
			"If you did not do this, tell the people who run the service now.\n"
	}
	if t.Rewrite != nil {
		return t.Rewrite(m)
	}
	return m
}

// linkWithToken puts the token into the fragment, which a browser sends to no server. A page that has a fragment, as with a router
// in the browser, gets it as a parameter of that.
func linkWithToken(page, token string) string {
	_, fragment, hasFragment := strings.Cut(page, "#")
	switch {
	case !hasFragment:
		return page + "#token=" + token
	case strings.Contains(fragment, "?"):
		return page + "&token=" + token
	default:
		return page + "?token=" + token
	}
}

func formatDuration(d time.Duration) string {
	n, unit := d/time.Minute, "minute"
	if d%time.Hour == 0 {
		n, unit = d/time.Hour, "hour"
	}
	if n != 1 {
		unit += "s"
	}
	return fmt.Sprintf("%d %s", n, unit)
}
