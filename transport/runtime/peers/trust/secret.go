package trust

import (
	"crypto"
	"crypto/ed25519"
	"crypto/hkdf"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/base32"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"unicode"
)

// Each node derives the CA key and the gossip secret from the cluster's shared secret. HKDF-SHA256 of the secret's text, without salt,
// yields 32 bytes for each of these two labels. The bytes for labelAuthority are the seed of the CA's Ed25519 key.
//
// All releases must derive the same values, so the method and the labels must not change.
const (
	labelAuthority = "holon cluster secret 1 authority"
	labelGossip    = "holon cluster secret 1 gossip"
	// secretAuthorityName is the common name of every CA that is derived from a cluster's shared secret.
	secretAuthorityName = "holon cluster secret"
	// secretPrefix begins every secret from NewSecret, so that tools can find and redact such secrets.
	secretPrefix = "hlns1."
	// maxSecrets is how many secrets or gossip keys a node may have at once. A rotation needs two.
	maxSecrets = 4
)

// SecretCluster is the cluster id of every cluster whose nodes authenticate with a shared secret. The id can be constant, because
// certificates keep such clusters apart. An id derived from the secret would change whenever the secret is rotated.
const SecretCluster = "secret"

// SameCluster reports whether nodes with these cluster ids may belong to one cluster. The id of nodes that use a shared secret
// (SecretCluster) matches every id. A running cluster can thus switch to or from a shared secret, one node at a time.
func SameCluster(a, b string) bool { return a == b || a == SecretCluster || b == SecretCluster }

var base32Lower = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// NewSecret returns 256 random bits as text, for a cluster secret or a gossip key.
func NewSecret() string {
	raw := make([]byte, 32)
	_, _ = rand.Read(raw) // rand.Read never fails.
	return secretPrefix + base32Lower.EncodeToString(raw)
}

// CheckSecrets validates a list of secrets, separated by commas or line breaks. The error never contains a secret.
func CheckSecrets(list string) error {
	_, err := splitSecrets(list)
	return err
}

// splitSecrets parses and validates a list of secrets, and removes duplicates.
func splitSecrets(list string) ([]string, error) {
	// Check the characters first. A generated password may contain commas, and its pieces would otherwise be reported as too short.
	if strings.ContainsFunc(list, func(r rune) bool { return classifySecretChar(r) == kindInvalid && r != ',' && !unicode.IsSpace(r) }) {
		return nil, errors.New("a secret has only letters, digits and +/=-_. : generate it without punctuation, and give it without quotes")
	}
	var all []string
	for one := range strings.FieldsFuncSeq(list, func(r rune) bool { return r == ',' || r == '\n' || r == '\r' }) {
		if one = strings.TrimFunc(one, unicode.IsSpace); one != "" && !slices.Contains(all, one) {
			all = append(all, one)
		}
		if len(all) > maxSecrets {
			return nil, fmt.Errorf("there are more than %d secrets", maxSecrets)
		}
	}
	if len(all) == 0 {
		return nil, errors.New("there is no secret")
	}
	for i, one := range all {
		switch why := describeSecretWeakness(one); {
		case why == "":
		case len(all) == 1:
			return nil, errors.New("the secret " + why)
		case i > 0 && len(one) < minSecretLength && hasBase64LineWidth(all[i-1]):
			return nil, fmt.Errorf("secret %d of %d %s; if it is the rest of a wrapped line, join the two", i+1, len(all), why)
		default:
			return nil, fmt.Errorf("secret %d of %d %s", i+1, len(all), why)
		}
	}
	return all, nil
}

// hasBase64LineWidth reports whether a line has the width at which openssl rand -base64 or base64 wraps its output.
func hasBase64LineWidth(line string) bool { return len(line) == 64 || len(line) == 76 }

// FromSecrets returns a Source that derives the node's credentials from secrets which the cluster's nodes share. Any two nodes with a
// common secret trust each other. The credentials are never written to disk.
//
// read must return the current list of secrets, and is called each time the credentials are used. If a new list is invalid, the source
// logs a warning and keeps the old list.
func FromSecrets(read func() (string, error), subject Subject, log *slog.Logger) (Source, error) {
	key, err := NewKey()
	if err != nil {
		return nil, err
	}
	s := &secretSource{list: secretList{setting: "cluster_secret", read: read, log: log}, subject: subject, key: key}
	if err := s.list.load(); err != nil {
		return nil, err
	}
	return s, nil
}

// secretSource derives the node's credentials from the cluster's shared secrets. It keeps one private key for the life of the process.
// After the secrets are rotated, other nodes recognize the node's older connections by that key.
type secretSource struct {
	subject Subject
	key     crypto.Signer

	mu     sync.Mutex
	list   secretList
	cached *Bundle
}

func (s *secretSource) Bundle() (_ *Bundle, err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.list.reload() || s.cached == nil {
		s.cached, err = deriveBundle(s.list.secrets, s.subject, s.key)
	}
	return s.cached, err
}

// deriveBundle builds a node's credentials from cluster secrets. Each secret yields a CA, which issues one certificate for key. The
// certificates do not expire, because anybody who has the secret can create new certificates.
func deriveBundle(secrets []string, subject Subject, key crypto.Signer) (*Bundle, error) {
	if err := subject.validateNode(); err != nil {
		return nil, err
	}
	all := pemBlocks{key: key}
	var chain [][]byte
	for _, text := range secrets {
		signer, gossip, err := deriveKeys(text)
		if err != nil {
			return nil, err
		}
		template := authorityTemplate(SecretCluster, secretAuthorityName)
		root, err := createCertificate(template, template, signer.Public(), signer)
		if err != nil {
			return nil, err
		}
		own, err := createCertificate(nodeTemplate(SecretCluster, subject, authorityNotBefore, authorityNotAfter), root, key.Public(), signer)
		if err != nil {
			return nil, err
		}
		all.certs = append(all.certs, certificate{Certificate: root}, certificate{Certificate: own})
		all.secrets = append(all.secrets, gossipSecret{value: gossip})
		chain = append(chain, own.Raw)
	}
	b, err := newBundle(all)
	if err != nil {
		return nil, err
	}
	slices.Reverse(chain) // newBundle has chosen the last certificate as the leaf, which must come first.
	b.fromSecret, b.tlsCert.Certificate, b.chain = true, chain, string(slices.Concat(chain...))
	if short, needed := subject.withOnlyGatewayModule(); needed {
		second, err := deriveBundle(secrets, short, key)
		if err != nil {
			return nil, err
		}
		b.compactChain = second.chain
	}
	return b, nil
}

// deriveKeys derives the CA's private key and the secret for gossip encryption from the cluster's shared secret.
func deriveKeys(text string) (ed25519.PrivateKey, []byte, error) {
	seed, err := hkdf.Key(sha256.New, []byte(text), nil, labelAuthority, ed25519.SeedSize)
	if err != nil {
		return nil, nil, err
	}
	gossip, err := hkdf.Key(sha256.New, []byte(text), nil, labelGossip, 32)
	return ed25519.NewKeyFromSeed(seed), gossip, err
}

// hasSecretDerivedIssuerName reports whether a certificate's issuer name is that of a CA derived from a cluster secret. The name is not
// verified, so the result must not grant trust.
func hasSecretDerivedIssuerName(c *x509.Certificate) bool {
	return c.Issuer.CommonName == secretAuthorityName
}

// secretList is a list of secrets that an operator may replace at any time. It has no lock, so the source that contains it must guard
// it.
type secretList struct {
	// setting is the name of the configuration setting that holds the secrets, for log messages.
	setting string
	read    func() (string, error)
	log     *slog.Logger

	secrets []string
	// lastRead is the text or the error of the last read, so that each problem is logged only once.
	lastRead string
}

func (l *secretList) load() (err error) {
	if l.lastRead, err = l.read(); err == nil {
		l.secrets, err = splitSecrets(l.lastRead)
	}
	return err
}

// reload reads the list again, and reports whether the secrets have changed. If the new list is unreadable or invalid, it keeps the
// old secrets.
func (l *secretList) reload() bool {
	text, err := l.read()
	if err != nil {
		text = err.Error()
	}
	if text == l.lastRead {
		return false
	}
	l.lastRead = text
	var next []string
	if err == nil {
		next, err = splitSecrets(text)
	}
	if err != nil {
		l.log.Warn("cannot use the new secrets, continuing with the old ones", "setting", l.setting, "err", err)
		return false
	}
	if slices.Equal(next, l.secrets) {
		return false
	}
	kept := len(slices.DeleteFunc(slices.Clone(next), func(s string) bool { return !slices.Contains(l.secrets, s) }))
	l.log.Info("using the new secrets", "setting", l.setting, "audit", "rotation", "added", len(next)-kept, "kept", kept, "dropped", len(l.secrets)-kept)
	if kept == 0 {
		l.log.Warn("none of the old secrets is left: this node loses all nodes that do not have a new one yet", "setting", l.setting)
	}
	l.secrets = next
	return true
}
