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
	refuse := func(code int) func(smtptest.Message) error {
		return func(smtptest.Message) error { return &smtp.SMTPError{Code: code, Message: "not this one"} }
	}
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
		"international address":   {security: mailer.None, to: "åda@example.com"},
		"starttls is not offered": {security: mailer.StartTLS, fails: "does not support STARTTLS"},
		"starttls, untrusted":     {server: smtptest.Config{StartTLS: true}, security: mailer.StartTLS, untrusted: true, fails: "certificate"},
		"implicit, untrusted":     {server: smtptest.Config{Implicit: true}, security: mailer.Implicit, untrusted: true, fails: "certificate"},
		"wrong password":          {server: smtptest.Config{Password: "other"}, security: mailer.None, password: "sesame", fails: "wrong password ***"},
		"missing password":        {server: smtptest.Config{Password: "other"}, security: mailer.None, fails: "authenticate first"},
		"refused for now":         {server: smtptest.Config{Refuse: refuse(451)}, security: mailer.None, fails: "451"},
		"refused for good":        {server: smtptest.Config{Refuse: refuse(554)}, security: mailer.None, fails: "554", undeliverable: true},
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
