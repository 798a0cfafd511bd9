package acme

import (
	"bytes"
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
	"slices"
	"strings"
	"syscall"

	"github.com/prometheus/procfs"

	"holon/transport/formats"
)

// diskStore is the folder where the keys and certificates of one issuer are between starts, each in a PEM file. All gateways of a data dir
// share it.
type diskStore string

// accountFile has the key of the account, and lockFile is locked during orders. No host is called so.
const accountFile, lockFile = "_account", "_lock"

// newDiskStore returns the folder of an issuer: who goes from a trial to the real one needs new certificates.
func newDiskStore(dir, directory string) diskStore {
	_, address, _ := strings.Cut(directory, "://")
	return diskStore(filepath.Join(dir, "acme", strings.Map(func(r rune) rune {
		if strings.ContainsRune(`/\:?*"<>|`, r) {
			return '_'
		}
		return r
	}, strings.Trim(address, "/"))))
}

// legacyStore returns the shelf for the same issuer that earlier releases keep in the folder of a node.
func (s diskStore) legacyStore(dataDir, node string) diskStore {
	return diskStore(filepath.Join(dataDir, "nodes", node, "acme", filepath.Base(string(s))))
}

// legacyStores returns the former shelves of all nodes, first that of the node self.
func (s diskStore) legacyStores(dataDir, self string) (all []diskStore) {
	nodes, _ := os.ReadDir(filepath.Join(dataDir, "nodes")) // where none can be read, none is known
	for _, node := range nodes {
		old := s.legacyStore(dataDir, node.Name())
		if node.Name() == self {
			all = slices.Insert(all, 0, old)
		} else {
			all = append(all, old)
		}
	}
	return all
}

// lock keeps other gateways of the data dir from ordering. It reports false if one of them has the lock. Where no lock can be
// made, as on a full disk, it reports true: two certificates are better than none.
func (s diskStore) lock() (unlock func(), ok bool) {
	_ = os.MkdirAll(string(s), 0o700) // then the file cannot be opened either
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

// readAccount returns nil if there is none.
func (s diskStore) readAccount() (*account, error) {
	text, err := s.read(accountFile)
	if text == nil || err != nil {
		return nil, err
	}
	return parseAccount(text)
}

// readKeyPair returns nil if there is none.
func (s diskStore) readKeyPair(host string) (*keyPair, error) {
	text, err := s.read(host)
	if text == nil || err != nil {
		return nil, err
	}
	return parseKeyPair(text)
}

func (s diskStore) backoffPath(host string) string {
	return filepath.Join(string(s), host+".backoff.json")
}

// readBackoff returns the zero value if there is none that can be read, or if it is from before the current certificate, which may be nil.
func (s diskStore) readBackoff(host string, current *keyPair) (b backoff) {
	text, err := os.ReadFile(s.backoffPath(host))
	if err != nil || formats.Decode(s.backoffPath(host), text, backoffFormat, &b) != nil || b.Replaces != current.serial() {
		return backoff{}
	}
	return b
}

func (s diskStore) writeBackoff(host string, current *keyPair, b backoff) error {
	b.Format, b.Replaces = backoffFormat, current.serial()
	text, err := json.Marshal(b)
	if err != nil {
		return err
	}
	return s.writeFile(s.backoffPath(host), text)
}

func (s diskStore) path(name string) string { return filepath.Join(string(s), name+".pem") }

// read returns nil for what is not there.
func (s diskStore) read(name string) ([]byte, error) {
	text, err := os.ReadFile(s.path(name))
	if errors.Is(err, fs.ErrNotExist) {
		return nil, nil
	}
	return text, err
}

func (s diskStore) write(name string, text []byte) error { return s.writeFile(s.path(name), text) }

// updateIfExists writes a text unless the shelf has it. It creates no shelf.
func (s diskStore) updateIfExists(name string, text []byte) error {
	if _, err := os.Stat(string(s)); errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if old, _ := s.read(name); bytes.Equal(old, text) { // what cannot be read is replaced
		return nil
	}
	return s.write(name, text)
}

func (s diskStore) writeFile(path string, text []byte) error {
	if err := os.MkdirAll(string(s), 0o700); err != nil {
		return err
	}
	return formats.Replace(path, text)
}

// account is a key with its text as PEM.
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

// ephemeralStorageKind names the storage of a folder if it does not outlast a container, and is empty if it does or nobody can tell.
func ephemeralStorageKind(dir string) string {
	mounts, _ := procfs.GetMounts() // only Linux has them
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
