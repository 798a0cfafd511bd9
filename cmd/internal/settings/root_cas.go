package settings

import (
	"crypto/x509"
	"errors"
	"fmt"
	"os"

	"holon/cmd/internal/terminal/exit"
	"holon/transport/runtime/encoding/textfile"
)

// LoadRootCAs returns the certificate authorities to trust for external services: the system's and those in ca_file. Without ca_file
// it returns nil, which means the system's only.
func LoadRootCAs(s *Settings) (*x509.CertPool, error) {
	file := s.Config.CAFile
	if file == "" {
		return nil, nil
	}
	roots, err := x509.SystemCertPool()
	if err != nil {
		roots = x509.NewCertPool() // a system may have no authorities
	}
	text, err := textfile.Read(file)
	if err == nil && !roots.AppendCertsFromPEM(text) {
		err = errors.New("it contains no PEM certificate")
	}
	if path, ok := errors.AsType[*os.PathError](err); ok {
		err = path.Err
	}
	if err != nil {
		return nil, &exit.Error{Code: exit.Config, Text: fmt.Sprintf("cannot read the certificate authorities in %s (ca_file from %s): %v", file, s.Origin("ca_file"), err),
			Next: "name a file that begins with -----BEGIN CERTIFICATE-----, or leave ca_file out"}
	}
	return roots, nil
}
