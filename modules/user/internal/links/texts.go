package links

import (
	"cmp"
	"context"
	"fmt"
	"net/url"
	"strings"
	"time"

	"holon/modules/user"
	"holon/modules/user/internal/sites"
)

// noticeTimeLayout formats the time of a change. A notice names it, because the mail may have waited long for a mail server.
const noticeTimeLayout = "2 January 2006 at 15:04 MST"

// MailComposer composes the link, the subject and the text of each mail.
type MailComposer struct {
	// ResetPage and VerifyPage are the pages for resetting a password and for verifying an email address. Each is an absolute URL, or a
	// path on the site where the user began.
	ResetPage, VerifyPage string
	// Origin stands in for a site that is unknown or not trusted.
	Origin string
	Sites  *sites.Sites
	// Rewrite lets the program change each mail. It may be nil.
	Rewrite func(user.Mail) user.Mail
}

// findPage returns the URL of the page that a mail's link opens. A mail without a link only names that URL's host.
func (t MailComposer) findPage(ctx context.Context, kind user.MailKind, host string, account user.User) (string, error) {
	page := t.ResetPage
	if kind == user.MailVerification {
		page = t.VerifyPage
	}
	if !strings.HasPrefix(page, "/") {
		return page, nil
	}
	origin, err := t.Sites.LinkOrigin(ctx, host, account)
	if err != nil {
		return "", fmt.Errorf("cannot check the link's host with the org module: %w", err)
	}
	return cmp.Or(origin, t.Origin) + page, nil
}

// compose fills in a mail's link, subject and text. The text never includes the account's name. An attacker could otherwise sign up
// with a victim's address, and use the name to send the victim any message.
func (t MailComposer) compose(m user.Mail, page, token string) user.Mail {
	site := page
	if u, err := url.Parse(site); err == nil {
		site = u.Host
	}
	switch m.Kind {
	case user.MailReset:
		m.Link = linkWithToken(page, token)
		m.Subject = "Reset your password at " + site
		m.Text = fmt.Sprintf("Open this link to set a new password for your account at %s:\n\n%s\n\n"+
			"The link works once, for %s. If you did not ask for it, ignore this mail: your password stays as it is.\n",
			site, m.Link, formatDuration(m.ValidFor))
	case user.MailVerification:
		m.Link = linkWithToken(page, token)
		m.Subject = "Verify your address at " + site
		m.Text = fmt.Sprintf("Open this link to verify the address of your account at %s:\n\n%s\n\n"+
			"The link works once, for %s. If you have no account there, ignore this mail.\n", site, m.Link, formatDuration(m.ValidFor))
		if m.IsNewAddress {
			m.Text = fmt.Sprintf("Someone has asked to move an account at %s to this address. If that was you, open this link:\n\n%s\n\n"+
				"The link works once, for %s. If it was not you, do not open the link: nothing changes then.\n", site, m.Link, formatDuration(m.ValidFor))
		}
	case user.MailPasswordChanged:
		m.Subject = "Your password at " + site + " was changed"
		m.Text = "The password of your account at " + site + " was changed on " + m.QueuedAt.Format(noticeTimeLayout) + ".\n\n" +
			"If you did not do this, reset your password now and tell the people who run the service.\n"
	case user.MailSignInChanged:
		m.Subject = "How you sign in at " + site + " was changed"
		m.Text = "A way to sign in to your account at " + site + " was added or removed on " + m.QueuedAt.Format(noticeTimeLayout) + ".\n" +
			"That can be a passkey, an authenticator app, or a sign-in through another service.\n\n" +
			"If you neither did this nor asked for it, reset your password now and tell the people who run the service.\n"
	case user.MailEmailChanged:
		m.Subject = "Your address at " + site + " was changed"
		m.Text = "Your account at " + site + " got another email address on " + m.QueuedAt.Format(noticeTimeLayout) + ".\n\n" +
			"If you did not do this, tell the people who run the service now.\n"
	}
	if t.Rewrite != nil {
		return t.Rewrite(m)
	}
	return m
}

// linkWithToken puts the token into the URL's fragment, which a browser does not send to any server. If the page already has a
// fragment, as with client-side routing, the token becomes a parameter of that fragment.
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

func formatDuration(duration time.Duration) string {
	n, unit := duration/time.Minute, "minute"
	if duration%time.Hour == 0 {
		n, unit = duration/time.Hour, "hour"
	}
	if n != 1 {
		unit += "s"
	}
	return fmt.Sprintf("%d %s", n, unit)
}
