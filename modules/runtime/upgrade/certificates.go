package upgrade

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"
)

// MoveCertificates moves the ACME files that early releases kept for each node, in nodes/NODE/acme/ISSUER, to acme/ISSUER in the data dir.
// That folder gets the newest certificate of each host, and an account if it has none. The other files stay where they are.
//
// Each step is one rename, and all nodes take the files in the same order. So no node puts an older certificate over one that
// another has moved.
func MoveCertificates(dataDir string) (err error) {
	files, _ := fs.Glob(os.DirFS(dataDir), "nodes/*/acme/*/*.pem") // the pattern is valid, and an unreadable folder counts as empty
	for _, file := range files {
		issuer := filepath.Base(filepath.Dir(file))
		from := filepath.Join(dataDir, file)
		to := filepath.Join(dataDir, "acme", issuer, filepath.Base(file))
		if shouldReplace(from, to) {
			err = errors.Join(err, move(from, to))
		}
	}
	return err
}

// shouldReplace reports whether a node's file is better than the shared one.
func shouldReplace(ofNode, shared string) bool {
	if filepath.Base(ofNode) == "_account.pem" {
		_, err := os.Stat(shared)
		return errors.Is(err, fs.ErrNotExist)
	}
	candidate := unexpiredCertificate(ofNode)
	if candidate == nil {
		return false
	}
	current := unexpiredCertificate(shared)
	return current == nil || candidate.NotBefore.After(current.NotBefore) // a newer certificate may expire first
}

// unexpiredCertificate returns the certificate in a file with its key. It returns nil if the file is missing, damaged or expired.
func unexpiredCertificate(file string) *x509.Certificate {
	pair, err := tls.LoadX509KeyPair(file, file)
	if err != nil || time.Now().After(pair.Leaf.NotAfter) {
		return nil
	}
	return pair.Leaf
}

// move renames a file, unless another node has just done so.
func move(from, to string) error {
	if err := os.MkdirAll(filepath.Dir(to), 0o700); err != nil {
		return err
	}
	if err := os.Rename(from, to); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
