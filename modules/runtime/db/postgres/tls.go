package postgres

import (
	"crypto/tls"
	"crypto/x509"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/jackc/pgx/v5/pgconn"
)

// tlsVersions holds libpq's names of the TLS versions in ascending order, starting at tls.VersionTLS10.
var tlsVersions = []string{"TLSv1", "TLSv1.1", "TLSv1.2", "TLSv1.3"}

// tlsVersion returns the crypto/tls constant for a version's name, or 0 if the name is empty or unknown.
func tlsVersion(name string) uint16 {
	i := slices.IndexFunc(tlsVersions, func(version string) bool { return strings.EqualFold(version, name) })
	if i < 0 {
		return 0
	}
	return tls.VersionTLS10 + uint16(i)
}

// connectionAttemptConfigs returns the driver's connection attempts in order. Each host has an attempt with TLS, one without it, or both.
func connectionAttemptConfigs(c *pgconn.Config) []*pgconn.FallbackConfig {
	return append([]*pgconn.FallbackConfig{{Host: c.Host, Port: c.Port, TLSConfig: c.TLSConfig}}, c.Fallbacks...)
}

// configureTLS completes the driver's TLS settings. If sslmode is not set, it turns on full certificate verification for remote hosts.
// It changes each tls.Config in place, because the driver finds the client certificate by that pointer.
func (s connectionSettings) configureTLS(c *pgconn.Config, hosts []host) error {
	minVersion, maxVersion := tlsVersion(s["ssl_min_protocol_version"]), tlsVersion(s["ssl_max_protocol_version"])
	if maxVersion != 0 && minVersion > maxVersion {
		return errors.New("ssl_min_protocol_version is above ssl_max_protocol_version")
	}
	var kept []*pgconn.FallbackConfig
	for _, a := range connectionAttemptConfigs(c) {
		verify, t := s["sslmode"] == "" && !isLocalHost(a.Host), a.TLSConfig
		if t == nil && verify {
			continue
		}
		if kept = append(kept, a); t == nil {
			continue
		}
		t.MinVersion, t.MaxVersion = minVersion, maxVersion
		if verify {
			t.InsecureSkipVerify, t.VerifyPeerCertificate = false, nil
		}
		if verify && s["sslrootcert"] == "" && t.RootCAs != nil {
			var err error
			if t.RootCAs, err = defaultRootCAs(); err != nil {
				return fmt.Errorf("read the certificate authorities: %w", err)
			}
		}
		if !t.InsecureSkipVerify || s["sslsni"] != "0" { // crypto/tls verifies the certificate against ServerName, so verification needs SNI
			t.ServerName = findHost(hosts, a.Host, a.Port).name
		}
	}
	c.Host, c.Port, c.TLSConfig, c.Fallbacks = kept[0].Host, kept[0].Port, kept[0].TLSConfig, kept[1:]
	return nil
}

// defaultRootCAs returns the system's certificate authorities, together with those in libpq's ~/.postgresql/root.crt.
func defaultRootCAs() (*x509.CertPool, error) {
	roots, err := x509.SystemCertPool()
	if err != nil {
		return nil, err
	}
	home, err := os.UserHomeDir()
	if err != nil {
		return nil, err
	}
	userRoots, err := os.ReadFile(filepath.Join(home, ".postgresql", "root.crt"))
	roots.AppendCertsFromPEM(userRoots)
	return roots, err
}
