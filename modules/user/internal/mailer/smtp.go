package mailer

import (
	"cmp"
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/base64"
	"errors"
	"fmt"
	"math"
	"net"
	"net/mail"
	"net/netip"
	"os"
	"regexp"
	"slices"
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

// recipientRefusals are the enhanced status codes (RFC 3463, RFC 7505) that blame the recipient: no such mailbox, no such domain, bad
// syntax, moved, a domain that accepts no mail, and a disabled mailbox.
var recipientRefusals = []string{"5.1.1", "5.1.2", "5.1.3", "5.1.6", "5.1.10", "5.2.1"}

var errRecipientNeedsUTF8 = errors.New("the recipient has non-ASCII characters before the @, and the server does not offer SMTPUTF8")

// qualifiedName matches a host name of two or more labels that is not an IP address.
var qualifiedName = regexp.MustCompile(`^([a-z0-9]([a-z0-9-]{0,61}[a-z0-9])?\.)+[a-z]([a-z0-9-]{0,61}[a-z0-9])?$`)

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
	// HelloName is the name that the client gives in EHLO. If it is empty, the client chooses one that strict servers accept.
	HelloName string
}

// Send delivers a mail. Only ctx limits how long it waits. The error wraps user.ErrUndeliverable if the recipient is at fault.
func (s *SMTP) Send(ctx context.Context, m user.Mail) error {
	msg, err := buildMessage(s.From, m, gomail.EncodingQP)
	if err != nil {
		return err
	}
	if err = s.deliver(ctx, msg); err == nil {
		return nil
	}
	// The caller keeps the recipient out of the log, but does not know the address's Punycode form.
	text := "SMTP server " + s.Addr + ": " + s.redactPassword(strings.ReplaceAll(err.Error(), msg.GetTo()[0].Address, m.To))
	if isRecipientFault(err) {
		return fmt.Errorf("%w: %s", user.ErrUndeliverable, text)
	}
	return errors.New(text)
}

// isRecipientFault reports whether an attempt has failed for good because of the recipient. A 5xx reply alone does not show that:
// servers also send it for the sender's faults, such as a missing login, a bad EHLO name or an exhausted quota. An operator can mend
// those, so the mail must stay in the queue. Without an enhanced status code, 550 to RCPT nearly always means an unknown mailbox.
func isRecipientFault(err error) bool {
	refusal, ok := errors.AsType[*gomail.SendError](err)
	switch {
	case !ok:
		return errors.Is(err, errRecipientNeedsUTF8)
	case refusal.ErrorCode() < 500 || refusal.Reason != gomail.ErrSMTPRcptTo && refusal.Reason != gomail.ErrSMTPDataClose:
		return false
	case refusal.EnhancedStatusCode() == "":
		return refusal.ErrorCode() == 550 && refusal.Reason == gomail.ErrSMTPRcptTo
	}
	return slices.Contains(recipientRefusals, refusal.EnhancedStatusCode())
}

// deliver opens the connection and sends the message.
func (s *SMTP) deliver(ctx context.Context, msg *gomail.Msg) error {
	host, _, err := net.SplitHostPort(s.Addr)
	if err != nil {
		return err
	}
	socket, err := new(net.Dialer).DialContext(ctx, "tcp", s.Addr)
	if err != nil {
		return err
	}
	return s.deliverOver(ctx, socket, host, msg)
}

// deliverOver sends the message and closes the socket. It manages the socket itself, because the library neither closes it after a
// failed handshake nor watches ctx after dialling.
func (s *SMTP) deliverOver(ctx context.Context, socket net.Conn, host string, msg *gomail.Msg) error {
	closeSocket := func() { _ = socket.Close() } // the server's replies already show the outcome
	defer closeSocket()
	defer context.AfterFunc(ctx, closeSocket)()

	watched := &watchedConn{Conn: socket}
	conn, policy := net.Conn(watched), gomail.NoTLS
	config := &tls.Config{ServerName: host, RootCAs: s.Roots, MinVersion: tls.VersionTLS12}
	switch s.Security {
	case None:
	case Implicit:
		conn = tls.Client(watched, config)
	default:
		policy = gomail.TLSMandatory
	}
	hostname, _ := os.Hostname() // without a name, the client gives its address
	options := []gomail.Option{
		gomail.WithDialContextFunc(func(context.Context, string, string) (net.Conn, error) { return conn, nil }),
		gomail.WithTLSPolicy(policy), gomail.WithTLSConfig(config), gomail.WithoutNoop(), gomail.WithoutRset(),
		gomail.WithHELO(cmp.Or(s.HelloName, defaultHelloName(hostname, socket.LocalAddr()))),
		gomail.WithTimeout(math.MaxInt64), // the default of 15 s is too short for a server that delays its greeting or scans the mail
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
	session, err := client.DialToSMTPClientWithContext(ctx)
	if err != nil && !watched.received && s.Security != Implicit {
		return fmt.Errorf("no greeting (the port may need user.mail.tls: implicit): %w", cmp.Or(ctx.Err(), err))
	} else if err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	// A failed QUIT is no error. If the server has accepted the mail, an error would make the worker send it again.
	defer func() { _ = session.Quit() }()
	asciiTo, asciiFrom := isASCII(msg.GetTo()[0].Address), isASCII(msg.GetFrom()[0].Address)
	switch offered, _ := session.Extension("SMTPUTF8"); {
	case !offered && !asciiTo:
		return errRecipientNeedsUTF8
	case !offered && !asciiFrom:
		return errors.New("the sender has non-ASCII characters before the @, and the server does not offer SMTPUTF8")
	}
	// A relay may bounce a mail that is marked SMTPUTF8 if the next server lacks the extension.
	session.SkipSMTPUTF8(asciiTo && asciiFrom)
	if err := client.SendWithSMTPClient(session, msg); err != nil {
		return cmp.Or(ctx.Err(), err)
	}
	return nil
}

// defaultHelloName returns the host name if it is fully qualified, and otherwise the address literal of local (RFC 5321, 4.1.4).
// Strict servers refuse other names, such as those of containers.
func defaultHelloName(hostname string, local net.Addr) string {
	if name := strings.ToLower(hostname); qualifiedName.MatchString(name) && !strings.HasPrefix(name, "localhost.") {
		return name
	}
	addr, _ := netip.ParseAddrPort(local.String()) // a TCP address always parses
	if addr.Addr().Is6() {
		return "[IPv6:" + addr.Addr().WithZone("").String() + "]"
	}
	return "[" + addr.Addr().String() + "]"
}

// watchedConn records whether the server has sent anything. A port with implicit TLS stays silent until the client begins.
type watchedConn struct {
	net.Conn
	received bool
}

func (c *watchedConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.received = c.received || n > 0
	return n, err
}

// redactPassword removes the password from a server's reply, also in the forms in which PLAIN and LOGIN send it.
func (s *SMTP) redactPassword(text string) string {
	if s.Password == "" {
		return text
	}
	encoded := func(secret string) string { return base64.StdEncoding.EncodeToString([]byte(secret)) }
	return strings.NewReplacer(encoded("\x00"+s.Username+"\x00"+s.Password), "***", encoded(s.Password), "***", s.Password, "***").Replace(text)
}
