package acme

import (
	"crypto"
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/x509"
	"encoding/json"
	"encoding/pem"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"

	"holon/transport/runtime/formats"
)

// diskStore is the directory that holds the account and the certificates of one issuer, each in a PEM file. All gateways with the same
// data dir share it.
type diskStore string

// accountFile names the file with the ACME account key. lockFile names the file that a gateway locks while it orders certificates. The
// underscore keeps both names distinct from the certificate files, which are named after hosts.
const accountFile, lockFile = "_account", "_lock"

// newDiskStore returns the directory below dir for the certificates of one ACME server. Each server has its own, so a switch from a
// staging server to production causes new orders.
func newDiskStore(dir, directory string) diskStore {
	_, address, _ := strings.Cut(directory, "://")
	return diskStore(filepath.Join(dir, "acme", strings.Map(func(r rune) rune {
		if strings.ContainsRune(`/\:?*"<>|`, r) {
			return '_'
		}
		return r
	}, strings.Trim(address, "/"))))
}

// lock takes a file lock, so that only one of the gateways that share a data directory orders certificates at a time. It returns false
// if another gateway holds the lock. If the lock file cannot be created, as on a full disk, it returns true, because a duplicate
// certificate is better than none.
func (s diskStore) lock() (unlock func(), acquired bool) {
	_ = os.MkdirAll(string(s), 0o700) // if this fails, OpenFile fails too
	f, err := os.OpenFile(filepath.Join(string(s), lockFile), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return func() {}, true
	}
	unlock = func() { _ = f.Close() } // nothing was written
	if err := syscall.Flock(int(f.Fd()), syscall.LOCK_EX|syscall.LOCK_NB); errors.Is(err, syscall.EWOULDBLOCK) {
		unlock()
		return nil, false
	}
	return unlock, true
}

// readAccount returns the saved account, or nil if there is none.
func (s diskStore) readAccount() (*account, error) { return readPEM(s.path(accountFile), parseAccount) }

// readKeyPair returns the saved certificate of a host, or nil if there is none.
func (s diskStore) readKeyPair(host string) (*keyPair, error) {
	return readPEM(s.path(host), parseKeyPair)
}

func (s diskStore) backoffPath(host string) string {
	return filepath.Join(string(s), host+".backoff.json")
}

// readBackoff returns the saved delay before the next order for a host. It returns the zero value if the file is missing or
// unreadable, or was written for a certificate other than current. current may be nil.
func (s diskStore) readBackoff(host string, current *keyPair) (b orderBackoff) {
	text, err := os.ReadFile(s.backoffPath(host))
	if err != nil || formats.Decode(s.backoffPath(host), text, backoffFormat, &b) != nil || b.Replaces != current.serial() {
		return orderBackoff{}
	}
	return b
}

func (s diskStore) writeBackoff(host string, current *keyPair, b orderBackoff) error {
	b.Format, b.Replaces = backoffFormat, current.serial()
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	return s.writeFile(s.backoffPath(host), text)
}

func (s diskStore) path(name string) string { return filepath.Join(string(s), name+".pem") }

// readPEM reads and parses a file. It returns nil if the file does not exist.
func readPEM[T any](path string, parse func([]byte) (*T, error)) (*T, error) {
	text, err := os.ReadFile(path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	if err != nil {
		return nil, err
	}
	return parse(text)
}

func (s diskStore) write(name string, text []byte) error { return s.writeFile(s.path(name), text) }

func (s diskStore) writeFile(path string, text []byte) error {
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return err
	}
	return formats.Replace(path, text)
}

// account is the key of an ACME account, with its PEM encoding.
type account struct {
	key crypto.Signer
	pem []byte
}

func newAccount() (*account, error) {
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		return nil, err
	}
	der, err := x509.MarshalPKCS8PrivateKey(key)
	if err != nil {
		return nil, err
	}
	return &account{key, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: der})}, nil
}

func parseAccount(text []byte) (*account, error) {
	block, _ := pem.Decode(text)
	if block == nil {
		return nil, errors.New("it is not PEM")
	}
	key, err := x509.ParsePKCS8PrivateKey(block.Bytes)
	if err != nil {
		return nil, err
	}
	signer, ok := key.(crypto.Signer)
	if !ok {
		return nil, errors.New("its key cannot sign")
	}
	return &account{signer, text}, nil
}

// ephemeralStorageKind returns the kind of storage that dir is on, if that storage is lost with the container. It returns "" for
// persistent or unknown storage.
func ephemeralStorageKind(dir string) string {
	mounts, _ := procfs.GetMounts() // available only on Linux
	if abs, err := filepath.Abs(dir); err == nil {
		dir = abs
	}
	if target, err := filepath.EvalSymlinks(dir); err == nil {
		dir = target
	}
	return ephemeralMountKind(mounts, dir)
}

func ephemeralMountKind(mounts []*procfs.MountInfo, dir string) string {
	var mount procfs.MountInfo
	for _, m := range mounts {
		point := strings.ReplaceAll(m.MountPoint, `\040`, " ")
		if strings.HasPrefix(dir+"/", strings.TrimSuffix(point, "/")+"/") && len(m.MountPoint) >= len(mount.MountPoint) {
			mount = *m
		}
	}
	switch {
	case strings.Contains(mount.Root, "/kubernetes.io~empty-dir/"):
		return "emptyDir"
	case mount.FSType == "tmpfs", mount.FSType == "overlay":
		return mount.FSType
	default:
		return ""
	}
}
