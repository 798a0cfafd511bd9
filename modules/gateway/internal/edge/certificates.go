package edge

import (
	"holon/modules/gateway"
	"holon/modules/gateway/internal/acme"
	"holon/transport/web"
)

// Certificates are those of the public port: one in a file, and those that an issuer gives.
type Certificates struct {
	path   string
	file   *web.Certificate // nil for none
	issued *acme.Keeper
}

// NewCertificates takes the path of the file, the certificate in it, nil for none, and the keeper of the others.
func NewCertificates(path string, file *web.Certificate, issued *acme.Keeper) *Certificates {
	return &Certificates{path, file, issued}
}

// Retry repeats failed orders as soon as the issuer allows.
func (c *Certificates) Retry() { c.issued.Retry() }

// Cover reports whether there is a certificate for a host, or is to be one.
func (c *Certificates) Cover(host string) bool { return c.issued.Serves(host) }

// States looks at all of them.
func (c *Certificates) States() (all []gateway.Certificate) {
	if c.file != nil {
		leaf := c.file.Leaf()
		all = append(all, gateway.Certificate{Hosts: leaf.DNSNames, File: c.path, Until: leaf.NotAfter})
	}
	for _, s := range c.issued.States() {
		all = append(all, gateway.Certificate{Hosts: []string{s.Host}, Until: s.Until, Fault: s.Fault, NextOrder: s.Next})
	}
	return all
}
