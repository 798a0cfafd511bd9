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
	"net/mail"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"

	"holon/modules/user"
	"holon/modules/user/internal/mailer"
	"holon/modules/user/internal/mailer/smtptest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

var (
	from   = &mail.Address{Name: "Shop", Address: "shop@example.com"}
	link   = "https://shop.example.com/users/reset-password#token=" + strings.Repeat("A", 26)
	letter = user.Mail{Kind: user.MailReset, To: "ada@example.com", Subject: "Grüße", Text: "Öffne\n.\n" + link + "\n"}
)

func TestSMTP(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		server        smtptest.Config
		security      mailer.TLSMode
		password, to  string
		untrusted     bool
		fails         string
		undeliverable bool
	}{
		"plain":                   {security: mailer.None},
		"plain with password":     {server: smtptest.Config{Password: "sesame"}, security: mailer.None, password: "sesame"},
		"starttls":                {server: smtptest.Config{StartTLS: true, Password: "sesame"}, security: mailer.StartTLS, password: "sesame"},
		"implicit":                {server: smtptest.Config{Implicit: true, Password: "sesame"}, security: mailer.Implicit, password: "sesame"},
		"starttls is not offered": {security: mailer.StartTLS, fails: "does not support STARTTLS"},
		"starttls, untrusted":     {server: smtptest.Config{StartTLS: true}, security: mailer.StartTLS, untrusted: true, fails: "certificate"},
		"implicit, untrusted":     {server: smtptest.Config{Implicit: true}, security: mailer.Implicit, untrusted: true, fails: "certificate"},
		"wrong password":          {server: smtptest.Config{Password: "other"}, security: mailer.None, password: "sesame", fails: "wrong password ***"},
		"missing password":        {server: smtptest.Config{Password: "other"}, security: mailer.None, fails: "authenticate first"},
		"unknown mailbox":         {security: mailer.None, to: "unknown@example.com", fails: "550", undeliverable: true},
		"header in the address":   {security: mailer.None, to: "ada@example.com\r\nBcc: eve@example.com", fails: "not an email address", undeliverable: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			server := smtptest.Start(t, c.server)
			s := &mailer.SMTP{Addr: server.Addr, Security: c.security, Roots: server.Roots, Password: c.password, From: from}
			if c.password != "" {
				s.Username = "shop"
			}
			if c.untrusted {
				s.Roots = x509.NewCertPool()
			}
			m := letter
			m.To = cmp.Or(c.to, m.To)
			err := s.Send(t.Context(), m)
			if c.fails != "" {
				require.ErrorContains(t, err, c.fails)
				require.NotContains(t, err.Error(), "sesame")
				require.Equal(t, c.undeliverable, errors.Is(err, user.ErrUndeliverable))
				require.Empty(t, server.Mails)
				return
			}
			require.NoError(t, err)
			got := server.Next(t)
			require.Equal(t, []any{from.Address, m.To, m.Subject, m.Text, c.security != mailer.None},
				[]any{got.From, got.To, got.Subject, strings.ReplaceAll(got.Body, "\r", ""), got.TLS})
			require.True(t, strings.HasSuffix(got.Header.Get("Message-ID"), "@example.com>"))
		})
	}
}

func TestOnlyARefusedRecipientIsUndeliverable(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		code                    int
		status                  smtp.EnhancedCode
		afterDot, undeliverable bool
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
		"local error":                     {code: 451, status: smtp.EnhancedCode{4, 3, 0}, afterDot: true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			reply := &smtp.SMTPError{Code: c.code, EnhancedCode: c.status, Message: name}
			config := smtptest.Config{RecipientError: reply}
			if c.afterDot {
				config = smtptest.Config{Refuse: func(smtptest.Message) error { return reply }}
			}
			err := (&mailer.SMTP{Addr: smtptest.Start(t, config).Addr, Security: mailer.None, From: from}).Send(t.Context(), letter)
			require.ErrorContains(t, err, name)
			require.Equal(t, c.undeliverable, errors.Is(err, user.ErrUndeliverable))
		})
	}
}

func TestInternationalAddresses(t *testing.T) {
	t.Parallel()
	send := func(t *testing.T, server *smtptest.Server, from, to string) error {
		m := letter
		m.To = to
		return (&mailer.SMTP{Addr: server.Addr, Security: mailer.None, From: &mail.Address{Name: "Bücher", Address: from}}).Send(t.Context(), m)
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
		"invalid domain of recipient":  {"shop@example.com", "max@-müller.example", "the recipient's domain", true},
		"invalid domain of the sender": {"shop@-bücher.example", "ada@example.com", "the sender's domain", false},
		// The worker removes the recipient from the error, and knows only this spelling.
		"recipient is quoted as given": {"shop@example.com", "unknown@müller.example", "no such mailbox: unknown@müller.example", true},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			err := send(t, smtptest.Start(t, smtptest.Config{NoSMTPUTF8: true}), c.from, c.to)
			require.ErrorContains(t, err, c.fails)
			require.NotContains(t, err.Error(), "mller")
			require.Equal(t, c.undeliverable, errors.Is(err, user.ErrUndeliverable))
		})
	}
}

func TestHelloNameIsSent(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	s := &mailer.SMTP{Addr: server.Addr, Security: mailer.None, From: from, HelloName: "mail.shop.example"}
	require.NoError(t, s.Send(t.Context(), letter))
	require.Equal(t, s.HelloName, server.Next(t).HelloName)
}

func TestSubjectAddsNoHeader(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	m := letter
	m.Subject, m.HTML = "Hello\r\nX-Added: yes\r\n\r\nbody", "<p>Hello</p>"
	require.NoError(t, (&mailer.SMTP{Addr: server.Addr, Security: mailer.None, From: from}).Send(t.Context(), m))
	got := server.Next(t)
	require.Empty(t, got.Header.Get("X-Added"))
	require.Contains(t, got.Header.Get("Content-Type"), "multipart/alternative")
	require.Contains(t, got.Body, m.HTML)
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
		result <- (&mailer.SMTP{Addr: ln.Addr().String(), Security: mailer.None, From: from}).Send(ctx, letter)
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

func TestFolder(t *testing.T) {
	t.Parallel()
	var log bytes.Buffer
	f := &mailer.FolderSender{Dir: filepath.Join(t.TempDir(), "mail"), From: from, Log: slog.New(slog.NewTextHandler(&log, nil))}
	for i := range 102 {
		m := letter
		m.Subject = fmt.Sprint("number ", i)
		require.NoError(t, f.Send(t.Context(), m))
	}
	files, err := filepath.Glob(filepath.Join(f.Dir, "*"))
	require.NoError(t, err)
	require.Len(t, files, 100)
	text, err := os.ReadFile(files[0])
	require.NoError(t, err)
	require.Contains(t, string(text), "Subject: number 2\r\n", "the oldest are removed")
	require.Contains(t, string(text), link, "the link can be copied from the file")
	info, err := os.Stat(files[0])
	require.NoError(t, err)
	require.Equal(t, os.FileMode(0o600), info.Mode())
	require.Contains(t, log.String(), files[0])
	require.NotContains(t, log.String(), "token=")
}
