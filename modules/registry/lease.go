package registry

// Registration describes one instance of an external service, which is a service that is not a holon module.
//
// Dependencies feed the dependency graph, and Tags help clients to choose an instance. Metadata may hold any names, of which two have a
// meaning: "scheme" (see [Secure]), and "metrics_path" for Prometheus. A query in that path, as in /v1/metrics?format=prometheus, becomes
// the label __param_format. A label has one value, and its name has only letters, digits and underscores. Put repeated parameters and
// names such as match[] into the params of the scrape job.
type Registration struct {
	// Address is the host:port at which the instance accepts requests.
	Address string `json:"address"`
	// Version is a semantic version such as 1.2.0. It may be empty. The HTTP route also accepts forms such as v1.2 and 2026.01.05, which
	// are listed and compared as 1.2.0 and 2026.1.5.
	Version      string            `json:"version,omitempty"`
	Dependencies []string          `json:"dependencies,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	Tags         []string          `json:"tags,omitempty"`
	// TTL is for how many seconds the lease stays valid without a renewal, from 10 to 3600. Zero means DefaultTTL.
	TTL   int   `json:"ttl_seconds,omitempty"`
	Check Check `json:"check,omitzero"`
}

// Check configures the health check that registry nodes run against an instance. The zero value means no check.
type Check struct {
	// HTTP is a path that responds with 2xx while the instance is healthy. With TCP, a successful connection is enough. Set only one
	// of the two.
	HTTP string `json:"http,omitempty"`
	TCP  bool   `json:"tcp,omitempty"`
	// GRPC selects a grpc.health.v1 check of GRPCService, or of the whole server if GRPCService is empty. Registries of earlier
	// releases ignore this field. While any of them runs, set TCP as well, so that they perform a TCP check.
	GRPC        bool   `json:"grpc,omitempty"`
	GRPCService string `json:"grpc_service,omitempty"`
	// Every is the interval between checks in seconds, from 2 to 300. Zero means 10.
	Every int `json:"every_seconds,omitempty"`
	// Rise is how many consecutive successful checks make an instance passing, and Fall how many failed ones make it failing. Both
	// range from 1 to 10. Zero means 2 for Rise and 3 for Fall.
	Rise int `json:"rise,omitempty"`
	Fall int `json:"fall,omitempty"`
}

// Secure reports whether an instance uses HTTPS, which it declares with the metadata "scheme": "https".
func Secure(metadata map[string]string) bool { return metadata["scheme"] == "https" }

// Limits of a registration. TTLs are in seconds, and lengths in bytes.
const (
	MinTTL, DefaultTTL, MaxTTL = 10, 30, 3600
	MaxName                    = 64
	MaxID                      = 128
	MaxAddress                 = 260
	MaxDependencies            = 32
	MaxTags                    = 16
	MaxTag                     = 64
	MaxMetadata                = 16
	MaxMetadataKey             = 64
	MaxMetadataValue           = 256
	MaxCheckPath               = 256
)

// PutRequest creates or renews a lease.
type PutRequest struct {
	Service      string       `json:"service"`
	ID           string       `json:"id"`
	Registration Registration `json:"registration"`
}

// BeatRequest is a heartbeat, which renews a lease.
type BeatRequest struct {
	Service string `json:"service"`
	ID      string `json:"id"`
	// Revision is the revision that Put returned. If the lease has another revision, the error is "unknown_lease". An empty Revision
	// matches any.
	Revision string `json:"revision,omitempty"`
}

// Lease is the registry's reply to a registration or a heartbeat.
type Lease struct {
	// Created is true if the instance had no lease before.
	Created bool `json:"created,omitempty"`
	// Revision is a hash of the registration. The same registration has the same revision on every node.
	Revision string `json:"revision"`
	TTL      int    `json:"ttl_seconds"`
	// Beat is after how many seconds the instance should send its next heartbeat.
	Beat int `json:"heartbeat_seconds"`
}

// DropRequest removes a lease.
type DropRequest struct {
	Service string `json:"service"`
	ID      string `json:"id"`
}

// Dropped is the reply to a DropRequest. Was is true if the lease existed.
type Dropped struct {
	Was bool `json:"was"`
}
