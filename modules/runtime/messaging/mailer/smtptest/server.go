// Package smtptest runs an SMTP server on loopback for a test.
package smtptest

import (
	"bytes"
	"crypto/tls"
	"crypto/x509"
	"io"
	"log"
	"mime"
	"mime/quotedprintable"
	"net"
	"net/http/httptest"
	"net/mail"
	"strings"
	"testing"
	"time"

	"github.com/emersion/go-sasl"
	"github.com/emersion/go-smtp"
	"github.com/stretchr/testify/require"
)

// maxLineBytes is the limit of RFC 5321 for a line, with its CRLF and an added dot.
const maxLineBytes = 1001

// Config sets the behaviour of a server. The zero value has no TLS, and accepts every recipient except those that begin with
// "unknown@".
type Config struct {
	// StartTLS offers the STARTTLS extension. Implicit uses TLS from the first byte.
	StartTLS, Implicit bool
	// Password, if set, is required with any user name. The server quotes a wrong password in its error.
	Password string
	// NoSMTPUTF8 hides the SMTPUTF8 extension.
	NoSMTPUTF8 bool
	// Refuse lets a test reject a message. It returns the SMTP error to send, or nil to accept the message.
	Refuse func(Message) error
}

// Message is a mail that the server has received.
type Message struct {
	// From and Recipients are the envelope. To is the last recipient.
	From, To   string
	Recipients []string
	// Raw is the whole message as it has arrived.
	Raw []byte
	// HelloName is the name that the client gave in EHLO.
	HelloName string
	// TLS is true if the connection was encrypted, and SMTPUTF8 if the client asked for that extension.
	TLS, SMTPUTF8 bool
	Header        mail.Header
	// Subject and Body are the message's decoded subject and body. The parts of a multipart body stay encoded.
	Subject, Body string
}

// Server is an SMTP server for tests. It listens until the test ends.
type Server struct {
	Addr string
	// Roots is a certificate pool with which a client can verify this server's certificate.
	Roots *x509.CertPool
	// Mails has the accepted messages.
	Mails chan Message
}

// Start starts a server on a free port.
func Start(t testing.TB, c Config) *Server {
	t.Helper()
	https := httptest.NewTLSServer(nil) // started only for its certificate, which is valid for 127.0.0.1
	https.Close()
	secure := &tls.Config{Certificates: https.TLS.Certificates}
	ln, err := new(net.ListenConfig).Listen(t.Context(), "tcp", "127.0.0.1:0")
	require.NoError(t, err)
	s := &Server{Addr: ln.Addr().String(), Roots: x509.NewCertPool(), Mails: make(chan Message, 100)}
	s.Roots.AddCert(https.Certificate())

	server := smtp.NewServer(smtp.BackendFunc(func(conn *smtp.Conn) (smtp.Session, error) {
		return &session{Config: c, conn: conn, mails: s.Mails}, nil
	}))
	server.AllowInsecureAuth, server.EnableSMTPUTF8, server.ErrorLog = true, !c.NoSMTPUTF8, log.New(io.Discard, "", 0)
	server.MaxLineLength = maxLineBytes
	if c.StartTLS {
		server.TLSConfig = secure
	}
	if c.Implicit {
		ln = tls.NewListener(ln, secure)
	}
	served := make(chan struct{})
	go func() {
		defer close(served)
		_ = server.Serve(ln) // Serve returns when the listener is closed
	}()
	t.Cleanup(func() {
		_, _ = server.Close(), ln.Close() // Serve may not have registered the listener yet
		<-served
	})
	return s
}

// Next waits for the next accepted message.
func (s *Server) Next(t *testing.T) Message {
	t.Helper()
	select {
	case m := <-s.Mails:
		return m
	case <-time.After(time.Minute):
		require.FailNow(t, "no mail has come")
		return Message{}
	}
}

type session struct {
	Config
	conn     *smtp.Conn
	mails    chan<- Message
	signedIn bool
	message  Message
}

func (*session) Reset()                   {}
func (*session) Logout() error            { return nil }
func (*session) AuthMechanisms() []string { return []string{sasl.Plain} }

func (s *session) Auth(string) (sasl.Server, error) {
	return sasl.NewPlainServer(func(_, _, password string) error {
		if s.signedIn = password == s.Password; !s.signedIn {
			return &smtp.SMTPError{Code: 535, Message: "wrong password " + password}
		}
		return nil
	}), nil
}

func (s *session) Mail(from string, options *smtp.MailOptions) error {
	if s.Password != "" && !s.signedIn {
		return smtp.ErrAuthRequired
	}
	s.message.From, s.message.HelloName, s.message.SMTPUTF8 = from, s.conn.Hostname(), options.UTF8
	_, s.message.TLS = s.conn.TLSConnectionState()
	return nil
}

func (s *session) Rcpt(to string, _ *smtp.RcptOptions) error {
	if strings.HasPrefix(to, "unknown@") {
		return &smtp.SMTPError{Code: 550, EnhancedCode: smtp.EnhancedCode{5, 1, 1}, Message: "no such mailbox: " + to}
	}
	s.message.To = to
	s.message.Recipients = append(s.message.Recipients, to)
	return nil
}

func (s *session) Data(r io.Reader) error {
	raw, err := io.ReadAll(r)
	if err != nil {
		return err
	}
	parsed, err := mail.ReadMessage(bytes.NewReader(raw))
	if err != nil {
		return err
	}
	if parsed.Header.Get("Content-Transfer-Encoding") == "quoted-printable" {
		parsed.Body = quotedprintable.NewReader(parsed.Body)
	}
	body, err := io.ReadAll(parsed.Body)
	if err != nil {
		return err
	}
	m := s.message
	m.Raw = raw
	m.Header, m.Body = parsed.Header, string(body)
	if m.Subject, err = new(mime.WordDecoder).DecodeHeader(m.Header.Get("Subject")); err != nil {
		return err
	}
	if s.Refuse != nil {
		if err := s.Refuse(m); err != nil {
			return err
		}
	}
	s.mails <- m
	return nil
}
