package gateway

import "holon/transport/contract"
import "time"

var Certificates contract.Method[CertificatesRequest, CertificatesReply]

type CertificatesReply struct {
	Hosts        []string
	Account      []byte
	Certificates map[string][]byte
	Proofs       map[string][]byte
}

type CertificatesRequest struct {
	Directory string
	Until     map[string]time.Time
	Since     map[string]time.Time
}

var Contract contract.Contract
