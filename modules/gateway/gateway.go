// Package gateway is the contract of the gateway module, which serves the public HTTP API. Other modules do not call it. Gateways use
// its one method to share ACME certificates with each other.
package gateway

import (
	"time"

	"holon/transport/contract"
)

// Certificates returns a gateway's ACME account and certificates, including their private keys, to another gateway.
var Certificates = contract.Method[CertificatesRequest, CertificatesReply]{Name: "gateway.certificates", Idempotent: true,
	Callers: []contract.Caller{contract.Gateway}}

// Contract lists the module's methods.
var Contract = contract.Contract{Module: "gateway", Major: 1, Methods: []contract.Described{Certificates}}

// CertificatesRequest describes the certificates that the calling gateway already has.
type CertificatesRequest struct {
	// Directory is the URL of the issuer's ACME directory.
	Directory string `json:"directory"`
	// Until has the expiry of the caller's certificate for each host.
	Until map[string]time.Time `json:"until"`
	// Since has, for each host, the time from which the caller's certificate is valid.
	Since map[string]time.Time `json:"since,omitempty"`
}

// CertificatesReply holds the ACME state of the called gateway. It is empty if that gateway does not use the same issuer.
type CertificatesReply struct {
	// Hosts lists the hosts that the gateway obtains certificates for.
	Hosts []string `json:"hosts"`
	// Account is the key of the ACME account, as PEM.
	Account []byte `json:"account,omitempty"`
	// Certificates has the certificates that are newer than the caller's, by host. Each is a private key and a chain, as PEM.
	Certificates map[string][]byte `json:"certificates,omitempty"`
	// Proofs maps each host whose certificate is being ordered to its ACME tls-alpn-01 challenge certificate, in the format of
	// Certificates. The certificate authority may connect to any gateway, so every gateway must be able to present the challenge. A
	// value is empty until the authority has sent the challenge.
	Proofs map[string][]byte `json:"proofs,omitempty"`
}
