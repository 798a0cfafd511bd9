package mailer

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"net"
	"net/mail"
	"strings"

	gomail "github.com/wneessen/go-mail"

	"holon/modules/user"
)

// TLSMode selects how the connection to the SMTP server is encrypted.
type TLSMode string

// These are the encryption modes of an SMTP connection. The TLS modes, StartTLS and Implicit, verify the server's certificate before
// any mail or password is sent.
const (
	StartTLS TLSMode = "starttls"
	Implicit TLSMode = "implicit"
	None     TLSMode = "none"
)

// SMTP sends mail through an SMTP server. It opens a new connection for each mail.
type SMTP struct {
	// Addr is the server as host:port.
	Addr     string
	Security TLSMode
	// Roots are the trusted authorities; nil means those of the system.
	Roots *x509.CertPool
	// Username is empty for a server that needs no authentication.
	Username, Password string
	From               *mail.Address
}

// Send delivers a mail. The error wraps user.ErrUndeliverable if the server refuses the recipient or the message for good.
func (s *SMTP) Send(ctx context.Context, m user.Mail) error {
	msg, err := buildMessage(s.From, m, gomail.EncodingQP)
	if err != nil {
		return err
	}
	// Once the server has accepted the mail, report success even if QUIT fails. An error would make the worker send the mail again.
	if err = s.deliver(ctx, msg); err == nil || msg.IsDelivered() {
		return nil
	}
	if ctx.Err() != nil {
		err = ctx.Err()
	}
	text := "SMTP server " + s.Addr + ": " + s.redactPassword(err.Error())
	var refusal *gomail.SendError
	if errors.As(err, &refusal) && refusal.ErrorCode() >= 500 && (refusal.Reason == gomail.ErrSMTPRcptTo || refusal.Reason == gomail.ErrSMTPDataClose) {
		return fmt.Errorf("%w: %s", user.ErrUndeliverable, text)
	}
	return errors.New(text)
}

// deliver opens the connection and sends the message. It manages the connection itself, because the library neither closes it after a
// failed handshake nor watches ctx after dialling.
func (s *SMTP) deliver(ctx context.Context, msg *gomail.Msg) error {
	host, _, err := net.SplitHostPort(s.Addr)
	if err != nil {
		return err
	}
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", s.Addr)
	if err != nil {
		return err
	}
	closeSocket := func() { _ = socket.Close() } // the server's replies already show the outcome
	defer closeSocket()
	defer context.AfterFunc(ctx, closeSocket)()

	conn, policy := socket, gomail.NoTLS
	config := &tls.Config{ServerName: host, RootCAs: s.Roots, MinVersion: tls.VersionTLS12}
	switch s.Security {
	case None:
	case Implicit:
		conn = tls.Client(socket, config)
	default:
		policy = gomail.TLSMandatory
	}
	options := []gomail.Option{
		gomail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }),
		gomail.WithTLSPolicy(policy), gomail.WithTLSConfig(config), gomail.WithoutNoop(), gomail.WithoutRset(),
	}
	if s.Username != "" {
		// Authenticate with the PLAIN mechanism, which works however the server stores passwords. PLAIN does not hide the password,
		// but the connection uses TLS or stays on this machine.
		options = append(options, gomail.WithUsername(s.Username), gomail.WithPassword(s.Password),
			gomail.WithOpportunisticSMTPAuth(gomail.SMTPAuthPlain, gomail.SMTPAuthLogin))
	}
	client, err := gomail.NewClient(host, options...)
	if err != nil {
		return err
	}
	return client.DialAndSendWithContext(ctx, msg)
}

// redactPassword removes the password from a server's reply, also in the forms in which PLAIN and LOGIN send it.
func (s *SMTP) redactPassword(text string) string {
	if s.Password == "" {
		return text
	}
	encoded := func(secret string) string { return base64.StdEncoding.EncodeToString([]byte(secret)) }
	return strings.NewReplacer(encoded("\x00"+s.Username+"\x00"+s.Password), "***", encoded(s.Password), "***", s.Password, "***").Replace(text)
}
