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

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/mail"
	"holon/modules/runtime/messaging/mailer"
	"holon/modules/runtime/messaging/mailer/smtptest"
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

func TestOnlyARefusedRecipientIsUndeliverable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		code                            int
		status                          smtp.EnhancedCode
		afterDot, undeliverable, outage bool
	}{
		"unknown mailbox":                 {code: 550, status: smtp.EnhancedCode{5, 1, 1}, undeliverable: true},
		"unknown mailbox after the dot":   {code: 550, status: smtp.EnhancedCode{5, 1, 1}, afterDot: true, undeliverable: true},
		"unknown domain":                  {code: 550, status: smtp.EnhancedCode{5, 1, 2}, undeliverable: true},
		"malformed recipient":             {code: 501, status: smtp.EnhancedCode{5, 1, 3}, undeliverable: true},
		"mailbox has moved":               {code: 551, status: smtp.EnhancedCode{5, 1, 6}, undeliverable: true},
		"domain accepts no mail":          {code: 556, status: smtp.EnhancedCode{5, 1, 10}, undeliverable: true},
		"disabled mailbox":                {code: 550, status: smtp.EnhancedCode{5, 2, 1}, undeliverable: true},
		"unknown mailbox, for now":        {code: 450, status: smtp.EnhancedCode{5, 1, 1}},
		"authentication required":         {code: 530, status: smtp.EnhancedCode{5, 7, 0}},
		"authentication failed":           {code: 535, status: smtp.NoEnhancedCode},
		"EHLO name rejected":              {code: 504, status: smtp.EnhancedCode{5, 5, 2}},
		"relay access denied":             {code: 554, status: smtp.EnhancedCode{5, 7, 1}},
		"unknown mailbox, without status": {code: 550, status: smtp.NoEnhancedCode, undeliverable: true},
		"unknown sender":                  {code: 550, status: smtp.EnhancedCode{5, 1, 0}},
		"unknown domain of the sender":    {code: 553, status: smtp.EnhancedCode{5, 1, 8}},
		"sending quota":                   {code: 550, status: smtp.EnhancedCode{5, 4, 5}, afterDot: true},
		"sending quota, without status":   {code: 550, status: smtp.NoEnhancedCode, afterDot: true},
		"server shuts down":               {code: 421, status: smtp.EnhancedCode{4, 3, 2}, outage: true},
		"local error":                     {code: 451, status: smtp.EnhancedCode{4, 3, 0}, afterDot: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reply := &smtp.SMTPError{Code: c.code, EnhancedCode: c.status, Message: name}
			config := smtptest.Config{RecipientError: reply}
			if c.afterDot {
				config = smtptest.Config{Refuse: func(smtptest.Message) error { return reply }}
			}
			err := clientOf(smtptest.Start(t, config).Addr).Send(t.Context(), letter)
			require.ErrorContains(t, err, name)
			require.Equal(t, c.outage, status.CodeOf(err) == status.Unavailable)
			require.Equal(t, c.undeliverable, errors.Is(err, mail.ErrUndeliverable))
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
