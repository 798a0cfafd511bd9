package mailer_test

import (
	"bytes"
	"encoding/base64"
	"errors"
	"io"
	"maps"
	"mime"
	"mime/multipart"
	"mime/quotedprintable"
	netmail "net/mail"
	"net/textproto"
	"slices"
	"strings"
	"testing"
	"unicode"

	"github.com/stretchr/testify/require"

	"holon/modules/mail"
	"holon/modules/runtime/messaging/mailer/smtptest"
)

// part is a part of a received mail that has no further parts.
type part struct{ ContentType, FileName, Content string }

// readParts decodes a mail's body with the standard library. It fails the test if a part has a header that the client never sets.
func readParts(t *testing.T, header textproto.MIMEHeader, body io.Reader) (parts []part) {
	t.Helper()
	mediaType, params, err := mime.ParseMediaType(header.Get("Content-Type"))
	require.NoError(t, err)
	if strings.HasPrefix(mediaType, "multipart/") {
		for r := multipart.NewReader(body, params["boundary"]); ; {
			p, err := r.NextRawPart()
			if errors.Is(err, io.EOF) {
				return parts
			}
			require.NoError(t, err)
			require.Subset(t, []string{"Content-Type", "Content-Transfer-Encoding", "Content-Disposition"}, slices.Collect(maps.Keys(p.Header)))
			parts = append(parts, readParts(t, p.Header, p)...)
		}
	}
	if header.Get("Content-Transfer-Encoding") == "base64" {
		body = base64.NewDecoder(base64.StdEncoding, body)
	} else {
		body = quotedprintable.NewReader(body)
	}
	content, err := io.ReadAll(body)
	require.NoError(t, err)
	_, disposition, _ := mime.ParseMediaType(header.Get("Content-Disposition")) // a text has no such header
	return []part{{mediaType, disposition["filename"], string(content)}}
}

func partsOf(t *testing.T, m smtptest.Message) []part {
	t.Helper()
	parsed, err := netmail.ReadMessage(bytes.NewReader(m.Raw))
	require.NoError(t, err)
	return readParts(t, textproto.MIMEHeader(parsed.Header), parsed.Body)
}

func TestWholeMessageArrives(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	require.NoError(t, clientOf(server.Addr).Send(t.Context(), mail.Message{
		To: []string{mail.Address("Lovelace, Ada", "ada@example.com"), "Jörg <joerg@example.com>"},
		Cc: []string{"cc@example.com"}, Bcc: []string{"hidden@example.com"}, ReplyTo: "help@example.com",
		Subject: "Grüße\r\nBcc: eve@example.com", Text: "one\n.\ntwo", HTML: "<p>Öl</p>",
		Attachments: []mail.Attachment{
			{Name: "Übersicht 1.pdf", ContentType: "application/pdf", Data: []byte("\x00\xff\r\n.\r\n")},
			{Name: "../a\r\n\u202e.html"},
			{Name: strings.Repeat("ä", 200) + ".txt", ContentType: "text/plain\r\nX-Added: yes"},
			{ContentType: "multipart/mixed; boundary=x"},
		},
	}))
	got := server.Next(t)
	require.Equal(t, []string{"ada@example.com", "joerg@example.com", "cc@example.com", "hidden@example.com"}, got.Recipients)
	require.NotContains(t, string(got.Raw), "hidden@")
	to, err := got.Header.AddressList("To")
	require.NoError(t, err)
	require.Equal(t, []*netmail.Address{{Name: "Lovelace, Ada", Address: "ada@example.com"}, {Name: "Jörg", Address: "joerg@example.com"}}, to)
	require.Equal(t, "<cc@example.com>", got.Header.Get("Cc"))
	require.Equal(t, "<help@example.com>", got.Header.Get("Reply-To"))
	require.Equal(t, "Grüße Bcc: eve@example.com", got.Subject)
	require.Equal(t, []part{
		{"text/plain", "", "one\r\n.\r\ntwo"},
		{"text/html", "", "<p>Öl</p>"},
		{"application/pdf", "Übersicht 1.pdf", "\x00\xff\r\n.\r\n"},
		{"application/octet-stream", ".._a___.html", ""},
		{"application/octet-stream", strings.Repeat("ä", 125) + ".txt", ""},
		{"application/octet-stream", "attachment", ""},
	}, partsOf(t, got))
}

func TestMessageWithOnlyHTML(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	require.NoError(t, clientOf(server.Addr).Send(t.Context(), mail.Message{Bcc: letter.To, HTML: "<p>Hello</p>\n"}))
	require.Equal(t, []part{{"text/html", "", "<p>Hello</p>\r\n"}}, partsOf(t, server.Next(t)))
}

func TestMessageID(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	headerOf := func(id, to string) string {
		m := letterTo(to)
		m.ID = id
		require.NoError(t, clientOf(server.Addr).Send(t.Context(), m))
		return server.Next(t).Header.Get("Message-ID")
	}
	first := headerOf("invoice-17", "ada@example.com")
	require.Regexp(t, `^<[0-9a-f]{32}@example.com>$`, first)
	require.Equal(t, first, headerOf("invoice-17", "ada@example.com"))
	require.NotEqual(t, first, headerOf("invoice-18", "ada@example.com"))
	require.NotEqual(t, first, headerOf("invoice-17", "max@example.com"))
	random := headerOf("", "ada@example.com")
	require.NotEqual(t, random, headerOf("", "ada@example.com"))
}

func TestInvalidMessageIsUndeliverable(t *testing.T) {
	t.Parallel()
	server := smtptest.Start(t, smtptest.Config{})
	for want, m := range map[string]mail.Message{
		"has no recipient":            {},
		"To is not an email address":  letterTo("ada@example.com, eve@example.com"),
		"Cc is not an email address":  {To: letter.To, Cc: []string{""}},
		"Bcc is not an email address": {Bcc: []string{"\"a\tb\"@example.com"}},
		"ReplyTo is not an email":     {To: letter.To, ReplyTo: "ada@example.com\r\nBcc: eve@example.com"},
		"of To is not an email":       letterTo(mail.Address("Ada", "ada@example.com, eve@example.com")),
		"To is too long":              letterTo(strings.Repeat("a", 250) + "@example.com"),
	} {
		err := clientOf(server.Addr).Send(t.Context(), m)
		require.ErrorIs(t, err, mail.ErrUndeliverable)
		require.ErrorContains(t, err, want)
		require.NotContains(t, err.Error(), "@")
	}
	require.Empty(t, server.Mails)
}

var oddTexts = []string{
	"", "plain", "a\r\nX-Added: yes\r\n\r\nbody", "a\nBcc: eve@example.com", "a\rb", "a\x00b", "\r\n.\r\nRSET\r\n", "\n.\n", ".", "\xff\xfe",
	"ü\u2028\u0085ü", `"quoted" \ <eve@example.com>, (x)`, `ü" <eve@example.com>, \`, "=?utf-8?q?a=0D=0AX-Added:_yes?=", `text/plain; name="a`,
	`ü\`, "\x10\\", `"ü\\" <ada@example.com>`,
	strings.Repeat("x", 5000), strings.Repeat("ü", 3000), strings.Repeat("word ", 1000), strings.Repeat(`"`, 600), strings.Repeat(" ", 200) + "a",
	"text/plain; a=" + strings.Repeat("b", 2000), "ada@example.com", `"a b"@example.com`, `"a> NOTIFY=NEVER"@example.com`, "Ada <ada@example.com>",
	"group: ada@example.com, eve@example.com;", "ada@example.com\r\nRCPT TO:<eve@example.com>", "=?utf-8?q?a=0D=0AX:_y?= <ada@example.com>",
}

// requireOwnHeaders checks that a mail has each of the client's headers once, and no other.
func requireOwnHeaders(t *testing.T, m smtptest.Message, more ...string) {
	t.Helper()
	want := append([]string{"Auto-Submitted", "Content-Type", "Date", "From", "Message-Id", "Mime-Version", "Subject", "To"}, more...)
	require.ElementsMatch(t, want, slices.Collect(maps.Keys(m.Header)))
	for name, values := range m.Header {
		require.Len(t, values, 1, name)
	}
	for line := range strings.SplitSeq(string(m.Raw), "\r\n") {
		require.LessOrEqual(t, len(line), 998)
		require.False(t, strings.ContainsAny(line, "\r\n\x00"), "%q", line)
	}
}

// FuzzTextAddsNoHeader puts a text into every field that is not an address. The mail must arrive, with its structure unchanged.
func FuzzTextAddsNoHeader(f *testing.F) {
	for _, text := range oddTexts {
		f.Add(text)
	}
	server := smtptest.Start(f, smtptest.Config{})
	f.Fuzz(func(t *testing.T, text string) {
		require.NoError(t, clientOf(server.Addr).Send(t.Context(), mail.Message{
			To: []string{mail.Address(text, "ada@example.com")}, ReplyTo: mail.Address(text, "help@example.com"),
			Subject: text, Text: "text " + text, HTML: "html " + text, ID: text,
			Attachments: []mail.Attachment{{Name: text, ContentType: text, Data: []byte(text)}},
		}))
		got := server.Next(t)
		requireOwnHeaders(t, got, "Reply-To")
		require.Equal(t, []string{"ada@example.com"}, got.Recipients)
		for header, want := range map[string]string{"To": "ada@example.com", "Reply-To": "help@example.com"} {
			list, err := got.Header.AddressList(header)
			require.NoError(t, err)
			require.Len(t, list, 1)
			require.Equal(t, want, list[0].Address)
		}

		valid := strings.ToValidUTF8(text, "\uFFFD")
		visible := func(s string) string {
			return strings.Join(strings.FieldsFunc(s, func(r rune) bool { return unicode.IsSpace(r) || unicode.IsControl(r) }), "")
		}
		require.False(t, strings.ContainsFunc(got.Subject, unicode.IsControl))
		require.True(t, strings.HasPrefix(visible(valid), visible(got.Subject)), "%q", got.Subject)
		if len(valid) <= 2000 {
			require.Equal(t, visible(valid), visible(got.Subject))
		}

		parts := partsOf(t, got)
		require.Len(t, parts, 3)
		lines := strings.NewReplacer("\r\n", "\r\n", "\r", "\r\n", "\n", "\r\n").Replace(valid)
		require.Equal(t, []part{{"text/plain", "", "text " + lines}, {"text/html", "", "html " + lines}}, parts[:2])
		require.Equal(t, text, parts[2].Content)
		require.NotEmpty(t, parts[2].FileName)
		require.False(t, strings.ContainsAny(parts[2].FileName, "/\\\r\n\x00"))
	})
}

// FuzzAddressAddsNoRecipient uses a text as the recipient. The mail must be refused, or go to one recipient.
func FuzzAddressAddsNoRecipient(f *testing.F) {
	for _, text := range oddTexts {
		f.Add(text)
	}
	server := smtptest.Start(f, smtptest.Config{})
	f.Fuzz(func(t *testing.T, text string) {
		if err := clientOf(server.Addr).Send(t.Context(), letterTo(text)); err != nil {
			require.Empty(t, server.Mails)
			if _, invalid := netmail.ParseAddress(text); invalid != nil {
				require.ErrorIs(t, err, mail.ErrUndeliverable)
			}
			return
		}
		got := server.Next(t)
		requireOwnHeaders(t, got, "Content-Transfer-Encoding")
		require.Len(t, got.Recipients, 1)
		to, err := got.Header.AddressList("To")
		require.NoError(t, err)
		require.Len(t, to, 1)
	})
}
