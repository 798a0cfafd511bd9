package target

import (
	"crypto/x509"
	"errors"
	"path/filepath"
	"regexp"
	"strings"
	"unicode"

	"holon/configs/runtime/loader"
)

// Open returns the backup storage at an address: a folder's path, file:///folder or s3://bucket/prefix. It validates the address and
// the settings, but accesses neither the disk nor the network. The caller must close the Target.
//
// env holds environment variables as NAME=value. The variables that describe a role come from the environment of the process instead.
// If roots is nil, the system's certificate authorities are used.
//
// A folder must exist when it is used. It is never created, because its absence may mean that a disk is not mounted.
func Open(address string, settings loader.Backup, env []string, roots *x509.CertPool) (*Target, error) {
	scheme, location, isURL := strings.Cut(address, "://")
	var b backend
	var err error
	switch {
	case strings.TrimSpace(address) != address || address == "" || strings.ContainsFunc(address, unicode.IsControl):
		err = errors.New("the address is empty, or has a control character or a space at an end: " + addressHint)
	case !isURL && strings.HasPrefix(strings.ToLower(address), "s3:"):
		err = errors.New("an S3 address has two slashes after s3: " + addressHint)
	case !isURL:
		b, err = openFolder(address)
	case strings.EqualFold(scheme, "file") && strings.HasPrefix(location, "/"):
		b, err = openFolder(location)
	case strings.EqualFold(scheme, "s3"):
		b, err = openS3(location, settings.S3, env, roots)
	case strings.EqualFold(scheme, "http"), strings.EqualFold(scheme, "https"):
		err = errors.New("the address is the URL of a server: put that in backup.s3.endpoint, and write the address as s3://bucket/prefix")
	default:
		err = errors.New("this kind of address is not supported: " + addressHint)
	}
	if err != nil {
		return nil, err
	}
	return &Target{backend: b}, nil
}

const addressHint = "write the path of a folder, or s3://bucket/prefix"

// shellExpansionPattern matches a ~ or a variable in a path, which only a shell would expand.
var shellExpansionPattern = regexp.MustCompile(`^~|\$[{(A-Za-z_]`)

func openFolder(dir string) (backend, error) {
	if shellExpansionPattern.MatchString(dir) {
		return nil, errors.New("holon does not expand ~ or variables: write the path out")
	}
	root, err := filepath.Abs(dir)
	return newFolderBackend(root), err
}
