package gateway

import "holon/transport/contract"
import "time"

type Breaker string

type Certificate struct {
	Hosts     []string
	File      string
	Until     time.Time
	Fault     string
	NextOrder time.Time
}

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

const Closed Breaker = "closed"

var Contract contract.Contract

type Crowd struct {
	Target   string
	Limit    int
	InFlight int
	Queued   int
	Shed     uint64
}

const HalfOpen Breaker = "half-open"

type Instance struct {
	Address  string
	Version  string
	Weight   int
	InFlight int
	Failures int
	Here     bool
	Last     bool
	Away     bool
	Pulled   bool
	Breaker  Breaker
	Until    time.Time
}

type IssuerState struct {
	Name    string
	Keys    int
	Skipped int
	Asked   time.Time
}

const Open Breaker = "open"

type RouteState struct {
	Name      string
	Hosts     []string
	Methods   []string
	Path      string
	Module    string
	Service   string
	Handler   bool
	GRPC      bool
	Own       bool
	Auth      string
	Scope     string
	RateLimit string
	Priority  string
	Roles     []string
	Scopes    []string
	Retried   uint64
	Ejected   uint64
	Limited   uint64
	Shed      uint64
	Instances []Instance
	Why       string
}
