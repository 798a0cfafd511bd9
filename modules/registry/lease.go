package registry

// Registration is what a service outside says of one of its instances.
type Registration struct {
	// Address is host:port, where it takes requests.
	Address string `json:"address"`
	// Version is as semver has it, such as 1.2.0; "" is none.
	Version      string            `json:"version,omitempty"`
	Dependencies []string          `json:"dependencies,omitempty"`
	Metadata     map[string]string `json:"metadata,omitempty"`
	Tags         []string          `json:"tags,omitempty"`
	// TTL is for how many seconds the lease is good without being renewed: 10 to 3600, 0 is DefaultTTL.
	TTL   int   `json:"ttl_seconds,omitempty"`
	Check Check `json:"check,omitzero"`
}

// Check is how registry nodes find out whether an instance does its work. The zero value is no check.
type Check struct {
	// HTTP is a path that answers 2xx when all is well. TCP says that a connection is enough. Only one of them is given.
	HTTP string `json:"http,omitempty"`
	TCP  bool   `json:"tcp,omitempty"`
	// GRPC asks grpc.health.v1 in their place, about GRPCService or, where that is "", about the whole server. Set TCP beside it while
	// registries of earlier releases run: they make that check instead.
	GRPC        bool   `json:"grpc,omitempty"`
	GRPCService string `json:"grpc_service,omitempty"`
	// Every is the time between two checks in seconds: 2 to 300, 0 is 10.
	Every int `json:"every_seconds,omitempty"`
	// Rise is after how many good ones in a row an instance is passing, Fall after how many bad ones it is failing: 1 to 10,
	// 0 is 2 and 3.
	Rise int `json:"rise,omitempty"`
	Fall int `json:"fall,omitempty"`
}

// Secure reports whether an instance speaks HTTPS: its metadata says so, as scheme.
func Secure(metadata map[string]string) bool { return metadata["scheme"] == "https" }

// Bounds of a registration.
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

// PutRequest takes or renews a lease.
type PutRequest struct {
	Service      string       `json:"service"`
	ID           string       `json:"id"`
	Registration Registration `json:"registration"`
}

// BeatRequest renews one.
type BeatRequest struct {
	Service string `json:"service"`
	ID      string `json:"id"`
	// Revision is what Put has answered, "" for any: a lease that is not of that revision is unknown.
	Revision string `json:"revision,omitempty"`
}

// Lease is what a service outside is told.
type Lease struct {
	// Created says that there was none before.
	Created bool `json:"created,omitempty"`
	// Revision names what was registered: the same registration has the same one on every node.
	Revision string `json:"revision"`
	TTL      int    `json:"ttl_seconds"`
	// Beat is when to say it again, in seconds.
	Beat int `json:"heartbeat_seconds"`
}

// DropRequest ends a lease.
type DropRequest struct {
	Service string `json:"service"`
	ID      string `json:"id"`
}

// Dropped says whether there was one.
type Dropped struct {
	Was bool `json:"was"`
}
