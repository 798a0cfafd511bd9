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

// A cluster secret stands for an authority and a gossip secret, which each node derives for itself. The derivation is a format:
// HKDF-SHA256 of the secret's text, without salt, gives 32 bytes for each of the two labels below. The first are the seed of the
// authority's Ed25519 key.
const (
	labelAuthority = "holon cluster secret 1 authority"
	labelGossip    = "holon cluster secret 1 gossip"
	// secretAuthorityName is the name of every such authority.
	secretAuthorityName = "holon cluster secret"
	// secretPrefix begins the secrets that NewSecret makes, so that they can be found and hidden.
	secretPrefix = "hlns1."
	// maxSecrets is how many secrets or gossip keys a node may have at once. A rotation needs two.
	maxSecrets = 4
)

// SecretCluster is the id of every cluster that has a cluster secret. Their certificates keep them apart. An id that came from the
// secret would not outlast a rotation.
const SecretCluster = "secret"

// SameCluster reports whether nodes with these ids may belong together. SecretCluster goes with every id, so that a running cluster can
// take a secret, or give it up, node by node.
func SameCluster(a, b string) bool { return a == b || a == SecretCluster || b == SecretCluster }

var base32Lower = base32.NewEncoding("abcdefghijklmnopqrstuvwxyz234567").WithPadding(base32.NoPadding)

// NewSecret returns 256 random bits as text, for a cluster secret or a gossip key.
func NewSecret() string {
	raw := make([]byte, 32)
	_, _ = rand.Read(raw) // it never fails
	return secretPrefix + base32Lower.EncodeToString(raw)
}

// CheckSecrets returns why a list of secrets, separated by commas or lines, cannot be used. The error repeats none of them.
func CheckSecrets(list string) error {
	_, err := splitSecrets(list)
	return err
}

func splitSecrets(list string) ([]string, error) {
	// First, because a generator's punctuation may have commas, and the parts between them would only be called too short.
	if strings.ContainsFunc(list, func(r rune) bool { return charKind(r) == kindInvalid && r != ',' && !unicode.IsSpace(r) }) {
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
		switch why := weakness(one); {
		case why == "":
		case len(all) == 1:
			return nil, errors.New("the secret " + why)
		case i > 0 && len(one) < minSecretLength && hasWrapWidth(all[i-1]):
			return nil, fmt.Errorf("secret %d of %d %s; if it is the rest of a wrapped line, join the two", i+1, len(all), why)
		default:
			return nil, fmt.Errorf("secret %d of %d %s", i+1, len(all), why)
		}
	}
	return all, nil
}

// hasWrapWidth reports whether a line is as long as those of openssl rand -base64 and of base64, which go on in the next.
func hasWrapWidth(line string) bool { return len(line) == 64 || len(line) == 76 }

// FromSecrets returns the source of a node that has cluster secrets. Any two nodes that have one in common trust each other. The node's key
// and all that is derived stay in memory.
//
// read returns the list of secrets as it is now, and is called at each use. A new list that cannot be used leaves the old one in place,
// and log is told.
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

// secretSource keeps one key for as long as the process runs: by that others know the node again on connections from before a rotation.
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

// deriveBundle has a certificate for the key from each secret's authority. They do not expire: whoever has the secret can make new ones.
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
		own, err := createCertificate(nodeTemplate(SecretCluster, subject, authorityNotBefore, authorityNotAfter, signingMarker), root, key.Public(), signer)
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
	slices.Reverse(chain) // newBundle has taken the last one for the node's
	b.fromSecret, b.tlsCert.Certificate, b.chain = true, chain, string(slices.Concat(chain...))
	if short, needed := subject.compact(); needed {
		second, err := deriveBundle(secrets, short, key)
		if err != nil {
			return nil, err
		}
		b.compactChain = second.chain
	}
	return b, nil
}

// deriveKeys returns the authority's key and the gossip secret for which a cluster secret stands.
func deriveKeys(text string) (ed25519.PrivateKey, []byte, error) {
	seed, err := hkdf.Key(sha256.New, []byte(text), nil, labelAuthority, ed25519.SeedSize)
	if err != nil {
		return nil, nil, err
	}
	gossip, err := hkdf.Key(sha256.New, []byte(text), nil, labelGossip, 32)
	return ed25519.NewKeyFromSeed(seed), gossip, err
}

// claimsSecretIssuer reports whether a certificate says that it was made from a cluster secret. That is no proof, and is for hints only.
func claimsSecretIssuer(c *x509.Certificate) bool { return c.Issuer.CommonName == secretAuthorityName }

// secretList is a list of secrets that somebody else may replace at any time. Its owner guards it.
type secretList struct {
	// setting is the setting, for the log.
	setting string
	read    func() (string, error)
	log     *slog.Logger

	secrets []string
	// lastRead is what was read last, or why nothing was, so that each fault is logged once.
	lastRead string
}

func (l *secretList) load() (err error) {
	if l.lastRead, err = l.read(); err == nil {
		l.secrets, err = splitSecrets(l.lastRead)
	}
	return err
}

// reload reads the list again, and reports whether there are other secrets now.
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
