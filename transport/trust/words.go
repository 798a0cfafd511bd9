package trust

import (
	"cmp"
	"crypto/sha256"
	"crypto/x509"
	"encoding/binary"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"holon/transport/contract"
)

// A gateway finds out who asks, and its node signs that when it leaves the node: this is its word. A node without a gateway passes the
// word on with the calls that it makes for somebody. It can make none, change nothing in one, and use none for longer than it lasts.

const (
	// gateway is the module that finds out who asks.
	gateway = "gateway"
	// wordKept is how long a word is used for further calls of the same principal, shortestWord how long one lasts at least, and
	// longestWord for how long one may, for calls without a deadline and for streams.
	wordKept     = 30 * time.Second
	shortestWord = time.Minute
	longestWord  = 24 * time.Hour
	// maxWords is how many are remembered of each kind.
	maxWords = 8192
	// maxPassedOn is how many of a gateway's certificates go with its word. It shows one more after each rotation, and the header of a
	// call has little room. A node needs only those of authorities that it does not know yet.
	maxPassedOn = 8
	// maxNamed is how many modules a certificate that goes with a word may name, where the node can sign a shorter one.
	maxNamed = 32
)

// How somebody was proved for whom a node without a gateway asks.
const (
	// Signed is by the word of a gateway.
	Signed = "signed"
	// Unsigned is by nothing: the gateway or the node is of a release that has no words, or the process could read this node's keys.
	Unsigned = "unsigned"
)

// Vouch returns what a principal takes along to the other end of the connection, with a call that ends by a deadline, or at any time where
// that is zero: this node's word where its certificate names the gateway, else the one that it has come with.
func (p *Peer) Vouch(who contract.Principal, deadline time.Time) contract.Signature {
	if p == nil || p.own == nil || who.Anonymous() || !slices.Contains(p.own.Modules, gateway) {
		return who.Signature()
	}
	w := p.principals.sign(who, deadline)
	if w.By == p.own.shown {
		w.By = "" // the other end has seen it
	}
	return w
}

// principalSigner signs and verifies principals.
type principalSigner struct {
	creds            *credentials
	signed, verified *words
	now              func() time.Time
}

func (s *principalSigner) sign(who contract.Principal, deadline time.Time) contract.Signature {
	now, lasts := s.now(), shortestWord
	for lasts < longestWord && (deadline.IsZero() || lasts < deadline.Sub(now)+wordKept) {
		lasts *= 2
	}
	var room [512]byte
	key := sha256.Sum256(appendStatement(room[:0], who, int64(lasts)))
	if given, known := s.signed.get(key, now); known {
		return given
	}
	b, err := s.creds.bundle()
	if err != nil {
		return contract.Signature{}
	}
	until := now.Add(min(lasts, longestWord)).Unix()
	signature, err := b.sign(appendStatement(nil, who, until))
	if err != nil {
		return contract.Signature{}
	}
	given := contract.Signature{Text: string(append(binary.BigEndian.AppendUint64(nil, uint64(until)), signature...)), By: cmp.Or(b.brief, b.shown)}
	s.signed.put(key, given, now)
	return given
}

// Admit decides whether the process may ask for somebody, and returns who that is with the word to pass on. Where the process is no gateway,
// proved is how that was proved.
func (p *Peer) Admit(who contract.Principal, w contract.Signature) (_ contract.Principal, proved string, err error) {
	switch {
	case p == nil || len(p.shown) == 0 || who.Anonymous():
	case slices.Contains(p.Modules, gateway):
		if w.By == "" {
			w.By = p.chain
		}
	case w.Text != "":
		proved, err = Signed, p.principals.heard(who, w)
	case !signs(p.shown[0]) || p.principals.beforeWords(w.By) || p.near():
		proved = Unsigned
	default:
		err = errors.New("it shows no word of a gateway (one that has gone back to an earlier release needs a new token)")
	}
	return who.WithSignature(w), proved, err
}

// heard holds the word that has come with a principal against what it is said to be for.
func (s *principalSigner) heard(who contract.Principal, w contract.Signature) error {
	word := []byte(w.Text)
	if len(word) < 8 {
		return errors.New("the gateway's word cannot be read")
	}
	until := int64(binary.BigEndian.Uint64(word))
	now := s.now()
	if end := time.Unix(until, 0); now.After(end.Add(clocksApart)) {
		return fmt.Errorf("the gateway's word ended at %s, and here it is %s: is a clock wrong?",
			end.UTC().Format(time.RFC3339), now.UTC().Format(time.RFC3339))
	}
	statement := appendStatement(make([]byte, 0, 1<<10), who, until)
	return s.verified.once(appendText(appendText(statement, w.Text), w.By), now, func() error {
		signer, by, err := s.gatewayOf(w.By)
		if err != nil {
			return err
		}
		if err := checkSignature(signer, statement, word[8:]); err != nil {
			return fmt.Errorf("gateway %s has not said it: %w", by.Node, err)
		}
		return nil
	})
}

// beforeWords reports whether the certificate that a principal without a word has come with is that of a gateway which gives none.
func (s *principalSigner) beforeWords(shown string) bool {
	return shown != "" && s.verified.once([]byte("holon gateway\n"+shown), s.now(), func() error {
		signer, _, err := s.gatewayOf(shown)
		if err == nil && signs(signer) {
			err = errors.New("it gives its word")
		}
		return err
	}) == nil
}

// gatewayOf returns the certificate of the gateway that has given a word.
func (s *principalSigner) gatewayOf(shown string) (*x509.Certificate, Subject, error) {
	certs, err := x509.ParseCertificates([]byte(shown))
	if err != nil || len(certs) == 0 {
		return nil, Subject{}, errors.New("the certificate of the gateway that gave its word cannot be read")
	}
	b, err := s.creds.bundle()
	if err != nil {
		return nil, Subject{}, err
	}
	by, err := b.verify(certs, s.now())
	if err == nil && !slices.Contains(by.Modules, gateway) {
		err = fmt.Errorf("the word is that of node %s, whose certificate does not name the module %s", by.Node, gateway)
	}
	return certs[0], by, err
}

// once asks a question whose answer was yes a moment ago no second time. What it is about begins with the kind of question.
func (w *words) once(about []byte, now time.Time, ask func() error) error {
	key := sha256.Sum256(about)
	if _, known := w.get(key, now); known {
		return nil
	}
	err := ask()
	if err == nil {
		w.put(key, contract.Signature{}, now)
	}
	return err
}

// appendStatement appends what a gateway signs of a principal. Each text has its length before it, so that none can be taken for another.
func appendStatement(b []byte, who contract.Principal, until int64) []byte {
	b = append(b, "holon principal 1\n"...)
	b = binary.BigEndian.AppendUint64(b, uint64(until))
	b = appendText(appendText(b, who.Subject), who.Key)
	for _, list := range [][]string{who.Roles, who.Scopes} {
		b = binary.AppendUvarint(b, uint64(len(list)))
		for _, text := range list {
			b = appendText(b, text)
		}
	}
	return b
}

func appendText(b []byte, text string) []byte {
	return append(binary.AppendUvarint(b, uint64(len(text))), text...)
}

// words are those that were given, or found to be true, a moment ago.
type words struct {
	mu    sync.RWMutex
	known map[[sha256.Size]byte]word
}

type word struct {
	contract.Signature
	until time.Time
}

func (w *words) get(key [sha256.Size]byte, now time.Time) (contract.Signature, bool) {
	w.mu.RLock()
	defer w.mu.RUnlock()
	one, ok := w.known[key]
	return one.Signature, ok && now.Before(one.until)
}

func (w *words) forget() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.known = nil
}

func (w *words) put(key [sha256.Size]byte, p contract.Signature, now time.Time) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.known) >= maxWords {
		maps.DeleteFunc(w.known, func(_ [sha256.Size]byte, one word) bool { return !now.Before(one.until) })
	}
	if w.known == nil || len(w.known) >= maxWords {
		w.known = make(map[[sha256.Size]byte]word)
	}
	w.known[key] = word{p, now.Add(wordKept)}
}
