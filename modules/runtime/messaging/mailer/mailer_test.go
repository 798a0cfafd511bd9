package mailer_test

import (
	"bytes"
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/mail"
	"holon/modules/runtime/messaging/mailer"
	"holon/modules/runtime/messaging/mailer/smtptest"
	"holon/transport/runtime/delivery/model"
	"holon/transport/status"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const from = "Shop <shop@example.com>"

var (
	link   = "https://shop.example.com/users/reset-password#token=" + strings.Repeat("A", 26)
	letter = mail.Message{To: []string{"ada@example.com"}, Subject: "Grüße", Text: "Öffne\n.\n" + link + "\n"}
)

func letterTo(recipients ...string) mail.Message {
	m := letter
	m.To = recipients
	return m
}

// clientOf returns a client for a server on loopback, to which it connects without TLS.
func clientOf(addr string) mailer.Client {
	s := mailer.DefaultSettings()
	s.Addr = addr
	s.From = from
	return mailer.Client{Settings: s}
}

func TestSMTP(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		server        smtptest.Config
		security      string
		password, to  string
		untrusted     bool
		fails         string
		undeliverable bool
	}{
		"plain":                   {security: "none"},
		"plain with password":     {server: smtptest.Config{Password: "sesame"}, security: "none", password: "sesame"},
		"starttls":                {server: smtptest.Config{StartTLS: true, Password: "sesame"}, security: "starttls", password: "sesame"},
		"implicit":                {server: smtptest.Config{Implicit: true, Password: "sesame"}, security: "implicit", password: "sesame"},
		"starttls is not offered": {security: "starttls", fails: "does not support STARTTLS"},
		"starttls, untrusted":     {server: smtptest.Config{StartTLS: true}, security: "starttls", untrusted: true, fails: "certificate"},
		"implicit, untrusted":     {server: smtptest.Config{Implicit: true}, security: "implicit", untrusted: true, fails: "certificate"},
		"wrong password":          {server: smtptest.Config{Password: "other"}, security: "none", password: "sesame", fails: "wrong password ***"},
		"missing password":        {server: smtptest.Config{Password: "other"}, security: "none", fails: "authenticate first"},
		"unknown mailbox":         {security: "none", to: "unknown@example.com", fails: "550", undeliverable: true},
		"header in the address":   {security: "none", to: "ada@example.com\r\nBcc: eve@example.com", fails: "not an email address", undeliverable: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := smtptest.Start(t, c.server)
			s := clientOf(server.Addr)
			s.Roots = server.Roots
			s.Settings.TLS = c.security
			s.Settings.Password = c.password
			if c.password != "" {
				s.Settings.Username = "shop"
			}
			if c.untrusted {
				s.Roots = x509.NewCertPool()
			}
			m := letterTo(cmp.Or(c.to, "ada@example.com"))
			err := s.Send(t.Context(), m)
			if c.fails != "" {
				require.ErrorContains(t, err, c.fails)
				require.NotContains(t, err.Error(), "sesame")
				require.Equal(t, c.undeliverable, errors.Is(err, mail.ErrUndeliverable))
				require.Equal(t, !c.undeliverable, status.CodeOf(err) == status.Unavailable)
				require.Empty(t, server.Mails)
				return
			}
			require.NoError(t, err)
			got := server.Next(t)
			require.Equal(t, []any{"shop@example.com", m.To[0], m.Subject, m.Text, c.security != "none"},
				[]any{got.From, got.To, got.Subject, strings.ReplaceAll(got.Body, "\r", ""), got.TLS})
			require.True(t, strings.HasSuffix(got.Header.Get("Message-ID"), "@example.com>"))
		})
	}
}

// The server does not announce ENHANCEDSTATUSCODES, and writes any enhanced code as a part of its text.
func TestOnlyARefusedRecipientIsUndeliverable(t *testing.T) {
	t.Parallel()
	const undeliverable, waits, isRetried = "undeliverable", "waits", "is retried for a day"
	for _, c := range []struct{ command, reply, want string }{
		{"RCPT", "550 5.1.1 <RECIPIENT>: User unknown in relay recipient table", undeliverable},
		{".", "550 5.1.1 no such mailbox", undeliverable},
		{"RCPT", "550 5.1.2 unknown domain", undeliverable},
		{"RCPT", "501 5.1.3 malformed recipient", undeliverable},
		{"RCPT", "551 5.1.6 the mailbox has moved", undeliverable},
		{"RCPT", "556 5.1.10 the domain accepts no mail", undeliverable},
		{"RCPT", "550-5.2.1 disabled\r\n550 5.2.1 mailbox", undeliverable},
		{"RCPT", "550 No such user here", undeliverable},

		{".", "454 Throttling failure: Daily message quota exceeded", waits},
		{".", "454 Throttling failure: Maximum sending rate exceeded", waits},
		{".", "554 Message rejected: Email address is not verified", waits},
		{"RCPT", "550 relay not permitted", waits},
		{"RCPT", "550 5.7.1 Relaying denied", waits},
		{"RCPT", "554 5.7.1 <RECIPIENT>: Relay access denied", waits},
		{"RCPT", "550-Response: 550 5.1.1 unknown user\r\n550 Sender verify failed", waits},
		{"RCPT", "530 5.7.0 log in first", waits},
		{"RCPT", "504 5.5.2 <web>: Helo command rejected", waits},
		{"RCPT", "553 5.1.8 unknown domain", waits},
		{"DATA", "550 5.4.5 Daily user sending limit exceeded", waits},
		{"MAIL", "550 5.1.1 no such mailbox", waits},
		{"RCPT", "450 4.1.8 unknown domain", waits},
		{"RCPT", "421 4.3.2 shutting down", waits},

		{"RCPT", "550 no", isRetried},
		{"RCPT", "450 4.1.2 Domain not found", isRetried},
		{"RCPT", "552 5.2.2 mailbox quota exceeded", isRetried},
		{".", "554 5.7.1 spam", isRetried},
		{".", "550 unknown user", isRetried},
	} {
		t.Run(c.command+" "+c.reply, func(t *testing.T) {
			t.Parallel()
			const to = "no.such.user@relay-denied.example"
			addr := smtptest.StartRefusing(t, c.command, strings.ReplaceAll(c.reply, "RECIPIENT", to))
			err := clientOf(addr).Send(t.Context(), letterTo(to))
			require.ErrorContains(t, err, c.reply[:3])
			require.Equal(t, c.want == undeliverable, errors.Is(err, mail.ErrUndeliverable))
			require.Equal(t, c.want == waits, status.CodeOf(err) == status.Unavailable)
			require.Equal(t, c.want == isRetried, errors.Is(err, model.ErrRetrySlowly))
		})
	}
}

func TestInternationalAddresses(t *testing.T) {
	t.Parallel()
	send := func(t *testing.T, server *smtptest.Server, from, to string) error {
		c := clientOf(server.Addr)
		c.Settings.From = mail.Address("Bücher", from)
		return c.Send(t.Context(), letterTo(to))
	}
	for to, want := range map[string]string{
		"max@müller.example":       "max@xn--mller-kva.example",
		"Max@MU\u0308LLER.example": "Max@xn--mller-kva.example",
		"max@faß.example":          "max@xn--fa-hia.example", // not fass.example, which may have another owner
		"max@Mail_1.example":       "max@Mail_1.example",
		"jörg@müller.example":      "jörg@xn--mller-kva.example",
	} {
		t.Run(to, func(t *testing.T) {
			t.Parallel()
			server := smtptest.Start(t, smtptest.Config{})
			require.NoError(t, send(t, server, "shop@bücher.example", to))
			got := server.Next(t)
			require.Equal(t, []string{"shop@xn--bcher-kva.example", want}, []string{got.From, got.To})
			require.Equal(t, "<"+want+">", got.Header.Get("To"))
			require.Equal(t, "=?utf-8?q?B=C3=BCcher?= <shop@xn--bcher-kva.example>", got.Header.Get("From"))
			require.True(t, strings.HasSuffix(got.Header.Get("Message-ID"), "@xn--bcher-kva.example>"))
			require.Equal(t, strings.HasPrefix(to, "jörg"), got.SMTPUTF8, "only a non-ASCII local part needs SMTPUTF8")
		})
	}
	for name, c := range map[string]struct {
		from, to, fails string
		undeliverable   bool
	}{
		"recipient needs SMTPUTF8":     {"shop@example.com", "jörg@example.com", "does not offer SMTPUTF8", true},
		"sender needs SMTPUTF8":        {"büro@example.com", "ada@example.com", "does not offer SMTPUTF8", false},
		"invalid domain of recipient":  {"shop@example.com", "max@-müller.example", "an entry of To has an invalid international domain", true},
		"invalid domain of the sender": {"shop@-bücher.example", "ada@example.com", "the sender has an invalid international domain", false},
		"Punycode is redacted":         {"shop@example.com", "unknown@müller.example", "no such mailbox: RECIPIENT-1", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := send(t, smtptest.Start(t, smtptest.Config{NoSMTPUTF8: true}), c.from, c.to)
			require.ErrorContains(t, err, c.fails)
			require.NotContains(t, err.Error(), "mller")
			require.Equal(t, c.undeliverable, errors.Is(err, mail.ErrUndeliverable))
		})
	}
}

func TestHelloNameIsSent(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	s := clientOf(server.Addr)
	s.Settings.Helo = "mail.shop.example"
	require.NoError(t, s.Send(t.Context(), letter))
	require.Equal(t, s.Settings.Helo, server.Next(t).HelloName)
}

func TestOneRefusedRecipientStopsTheMail(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	m := letterTo("ada@example.com", "unknown@example.com")
	m.Bcc = []string{"ada@example.com.au"}
	err := clientOf(server.Addr).Send(t.Context(), m)
	require.ErrorIs(t, err, mail.ErrUndeliverable)
	require.ErrorContains(t, err, "no such mailbox: RECIPIENT-2")
	require.NotRegexp(t, "(ada|unknown)@", err.Error())
	require.NotContains(t, status.From(err).WithoutCause().Error(), server.Addr, "an HTTP client does not learn of the server")
	require.Empty(t, server.Mails)
}

func TestServerThatIsDownIsAnOutage(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	result := make(chan error)
	go func() { result <- clientOf(ln.Addr().String()).Send(t.Context(), letter) }()
	conn, err := ln.Accept()
	require.NoError(t, err)
	require.NoError(t, conn.Close())
	require.Equal(t, status.Unavailable, status.CodeOf(<-result))
}

func TestSilentServerEndsWithTheContext(t *testing.T) {
	t.Parallel()
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	require.NoError(t, err)
	defer ln.Close()
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	result := make(chan error)
	go func() {
		result <- clientOf(ln.Addr().String()).Send(ctx, letter)
	}()
	conn, err := ln.Accept()
	require.NoError(t, err)
	defer conn.Close()
	fmt.Fprint(conn, "220 ready\r\n")
	_, err = io.ReadFull(conn, make([]byte, len("EHLO")))
	require.NoError(t, err)
	cancel()
	require.ErrorContains(t, <-result, "context canceled")
}

func clientWithoutServer(t *testing.T, inDevelopment bool, log io.Writer) mailer.Client {
	c := mailer.Client{Settings: mailer.DefaultSettings(), DataDir: t.TempDir(), InDevelopment: inDevelopment}
	return c.For("billing", slog.New(slog.NewTextHandler(log, nil)))
}

func TestFolder(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	c := clientWithoutServer(t, true, &log)
	c.WarnIfNotSetUp()
	require.Empty(t, log.String())
	for i := range 102 {
		m := letter
		m.Subject = fmt.Sprint("number ", i)
		m.Bcc = []string{"archive@example.com"}
		require.NoError(t, c.Send(t.Context(), m))
	}
	files, err := filepath.Glob(filepath.Join(c.DataDir, "mail", "*"))
	require.NoError(t, err)
	require.Len(t, files, 100)
	require.True(t, strings.HasSuffix(files[0], "-billing.eml"))
	text, err := os.ReadFile(files[0])
	require.NoError(t, err)
	require.Contains(t, string(text), "Subject: number 2\r\n", "the oldest are removed")
	require.Contains(t, string(text), "Bcc: <archive@example.com>\r\n")
	require.Contains(t, string(text), link, "the link can be copied from the file")
	info, err := os.Stat(files[0])
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
	require.Contains(t, log.String(), files[0])
	require.NotContains(t, log.String(), "token=")
	require.NotContains(t, log.String(), "@")
}

func TestNodeWithoutServerLosesNoMail(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	c := clientWithoutServer(t, false, &log)
	c.WarnIfNotSetUp()
	require.Regexp(t, `level=WARN .*set smtp.addr`, log.String())
	err := c.Send(t.Context(), letter)
	require.Equal(t, status.Unavailable, status.CodeOf(err))
	require.ErrorContains(t, err, "set smtp.addr")
	require.NoDirExists(t, filepath.Join(c.DataDir, "mail"))
}
