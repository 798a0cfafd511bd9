package broker

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"time"

	"holon/configs/runtime/loader"
	"holon/transport/runtime/encoding/textfile"
)

// Secret returns a secret that operators can give either directly or in a file. name is the key of the setting, and is used in errors.
// value is the value of that setting, and file is the value of the setting with the suffix "_file". Secret returns "" if neither is
// set, and an error if both are.
//
// Call Secret for each new connection, so that the file can be replaced while the node runs. If the file has just been emptied, Secret
// waits up to a second for its new content.
func Secret(name, value, file string) (string, error) {
	switch {
	case file == "":
		return value, nil
	case value != "":
		return "", fmt.Errorf("%s and %s_file are both set: remove one of them", name, name)
	}
	secret, err := readRewrittenSecretFile(file)
	if err != nil {
		return "", fmt.Errorf("%s_file: %w", name, err)
	}
	return secret, nil
}

const (
	// rewriteTimeout is how long a secret's file may stay empty while another program writes it in place.
	rewriteTimeout      = time.Second
	rewritePollInterval = 10 * time.Millisecond
)

// readRewrittenSecretFile repeats a failed read while the file's last change is recent. Falling back to the previous secret would be
// quicker, but could accept a secret that the operator has removed.
func readRewrittenSecretFile(file string) (string, error) {
	for began := time.Now(); ; <-time.After(rewritePollInterval) {
		secret, err := loader.ReadSecretFile(file)
		if err == nil {
			return secret, nil
		}
		info, statErr := os.Stat(file)
		if statErr != nil || !info.Mode().IsRegular() || max(time.Since(info.ModTime()).Abs(), time.Since(began)) >= rewriteTimeout {
			return "", err
		}
	}
}

// TLS holds the certificate settings for connecting to a broker. The built-in brokers have them under the key "tls". To support
// another broker, add a field of this type to its settings.
type TLS struct {
	CAFile     string `yaml:"ca_file" help:"PEM file with the authorities that sign the broker's certificate; empty means the system's authorities and the node's ca_file"`
	CertFile   string `yaml:"cert_file" help:"PEM file with a client certificate, if the broker requires one"`
	KeyFile    string `yaml:"key_file" help:"PEM file with the private key of the client certificate"`
	ServerName string `yaml:"server_name" help:"name that the broker's certificate must have; empty means the host that is dialled"`
}

// Config reads the certificate files and returns the configuration for a TLS client. The client certificate is read again for each
// connection, so that it can be renewed while the node runs.
func (t TLS) Config(env Env) (*tls.Config, error) {
	c := &tls.Config{MinVersion: tls.VersionTLS12, RootCAs: env.Roots, ServerName: t.ServerName}
	if t.CAFile != "" {
		pem, err := textfile.Read(t.CAFile)
		if err != nil {
			return nil, fmt.Errorf("tls.ca_file: %w", err)
		}
		if c.RootCAs = x509.NewCertPool(); !c.RootCAs.AppendCertsFromPEM(pem) {
			return nil, fmt.Errorf("tls.ca_file: %s has no certificate: it must be PEM, with a line -----BEGIN CERTIFICATE-----", t.CAFile)
		}
	}
	switch {
	case t.CertFile == "" && t.KeyFile == "":
		return c, nil
	case t.CertFile == "" || t.KeyFile == "":
		return nil, errors.New("only one of tls.cert_file and tls.key_file is set: set both, or neither")
	}
	c.GetClientCertificate = func(*tls.CertificateRequestInfo) (*tls.Certificate, error) {
		pair, err := tls.LoadX509KeyPair(t.CertFile, t.KeyFile)
		if err != nil {
			return nil, fmt.Errorf("tls.cert_file and tls.key_file: %w", err)
		}
		return &pair, nil
	}
	if _, err := c.GetClientCertificate(nil); err != nil {
		return nil, err
	}
	return c, nil
}
