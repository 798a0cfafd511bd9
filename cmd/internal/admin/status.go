package admin

import (
	"time"

	"holon/modules"
	"holon/modules/gateway"
	"holon/modules/registry"
	"holon/modules/storage/schedule"
	"holon/transport/web"
)

// NodeStatus is a node as /status tells it.
type NodeStatus struct {
	Node    string `json:"node"`
	Version string `json:"version"`
	Boot    string `json:"boot"`
	Uptime  string `json:"uptime"`
	// Ready is what /readyz says; Faults are what keeps the node from it, by module.
	Ready  bool              `json:"ready"`
	Faults map[string]string `json:"faults,omitempty"`
	// WaitsFor is what a node that has started still needs of other nodes. It is among the Faults too.
	WaitsFor string `json:"waits_for,omitempty"`
	// DrainingSince is since when the node steps back, as an operator asked (holon drain).
	DrainingSince time.Time         `json:"draining_since,omitzero"`
	Addresses     map[string]string `json:"addresses"`
	// Trust is what the node proves itself with to others.
	Trust   *TrustStatus   `json:"trust,omitempty"`
	DataDir string         `json:"data_dir"`
	Config  string         `json:"config,omitempty"`
	Log     LogLevelStatus `json:"log"`
	// Traces is where traces are sent, empty when they are off.
	Traces  string         `json:"traces,omitempty"`
	Modules []ModuleStatus `json:"modules"`
	// Gateway and Registry are there where one runs.
	Gateway  *GatewayStatus  `json:"gateway,omitempty"`
	Registry *registry.State `json:"registry,omitempty"`
	Events   []BacklogStatus `json:"events"`
	// EventsFault says why Events is empty.
	EventsFault string `json:"events_fault,omitempty"`
	Brokers
	Disk   *DiskStatus `json:"disk,omitempty"`
	Backup *LastBackup `json:"backup,omitempty"`
	// BackupFault is why the backup that was tried last came to nothing.
	BackupFault *BackupFault  `json:"backup_fault,omitempty"`
	Process     ProcessStatus `json:"process"`
	Limits      []NodeLimit   `json:"limits,omitempty"`
	// ContinuousBackup is there where backup.to is set.
	ContinuousBackup *ContinuousBackup `json:"continuous_backup,omitempty"`
	// TokenWarnings are about long-lived tokens of the data dir that end soon.
	TokenWarnings []string `json:"token_warnings,omitempty"`
	// Pulled are the versions of routes and modules that the node's guards have pulled.
	Pulled PulledVersions `json:"pulled,omitempty"`
	// Moves are the moves to and from this node that have not ended.
	Moves []Move `json:"moves,omitempty"`
	// MovedModules are the differences between the node's modules and its flags.
	MovedModules []MovedModule `json:"moved,omitempty"`
	// ClockJump is how far the clock has jumped while the node ran, as long as nothing is forgotten by it.
	ClockJump string `json:"clock_jump,omitempty"`
}

// GatewayStatus has the fields of gatewayfx.Status. It is declared again here, so that users of this package do not link the gateway.
type GatewayStatus struct {
	Traffic      []web.Traffic         `json:"traffic"`
	Routes       []gateway.RouteState  `json:"routes"`
	Crowds       []gateway.Crowd       `json:"crowds"`
	Issuers      []gateway.IssuerState `json:"issuers"`
	Certificates []gateway.Certificate `json:"certificates,omitempty"`
}

// TrustStatus is a node's certificate.
type TrustStatus struct {
	Cluster   string    `json:"cluster"`
	ExpiresAt time.Time `json:"until"`
	// Operator says that the node may command others, Authority that its data dir has the key that signs certificates.
	Operator  bool `json:"operator"`
	Authority bool `json:"authority"`
	// Insecure says that nodes without a certificate are believed too.
	Insecure bool `json:"insecure,omitempty"`
	// Secret says that the certificate comes from cluster_secret. It does not expire.
	Secret bool `json:"secret,omitempty"`
}

// ModuleStatus is what a node says of a module that it runs.
type ModuleStatus struct {
	Name  string        `json:"name"`
	State modules.State `json:"state"`
	Since time.Time     `json:"since"`
	// Healthy says that nothing is known to be wrong; Why is what is.
	Healthy  bool         `json:"well"`
	Problems []string     `json:"why,omitempty"`
	Store    *StoreStatus `json:"store,omitempty"`
	// Schedules are the module's scheduled work, Later the events that it announces at a time.
	Schedules []schedule.State `json:"schedules,omitempty"`
	Timers    *TimerStatus     `json:"later,omitempty"`
}

// TimerStatus is how many events wait for their time, events.MaxTimersCounted for that many or more, and when the next one is due.
type TimerStatus struct {
	Waiting int       `json:"waiting"`
	Next    time.Time `json:"next"`
}

// StoreStatus is a module's database: its sizes on disk in bytes, and how many writes wait.
type StoreStatus struct {
	ID           string `json:"id"`
	FileBytes    int64  `json:"file_bytes"`
	JournalBytes int64  `json:"journal_bytes"`
	QueuedWrites int    `json:"queued_writes"`
	// Postgres is there where a database server keeps the data.
	Postgres *PostgresStatus `json:"server,omitempty"`
	// Problems name the columns of a file that are not portable, and what to write instead.
	Problems []string `json:"problems,omitempty"`
}

// PostgresStatus is how a node stands with a database server: where it is, how many transactions run at once at most and now, and how many
// were run again because another one had come first.
type PostgresStatus struct {
	Address string `json:"at"`
	// Schema is empty in the answer of a release that always names it after the module.
	Schema  string `json:"schema,omitempty"`
	Writers int    `json:"writers"`
	Busy    int    `json:"busy"`
	Retries int64  `json:"retries"`
}

// DiskStatus is the disk below the data dir.
type DiskStatus struct {
	Free    int64 `json:"free_bytes"`
	MinFree int64 `json:"min_free_bytes"`
	// Low says that business writes are refused, since then.
	Low   bool      `json:"low"`
	Since time.Time `json:"since,omitzero"`
}

// ProcessStatus is what the process uses of the machine.
type ProcessStatus struct {
	Requests    int `json:"requests"`
	Connections int `json:"connections"`
	// ConnectionsFull says that all public connections are in use, and new ones wait.
	ConnectionsFull bool  `json:"full,omitempty"`
	Goroutines      int   `json:"goroutines"`
	Heap            int64 `json:"heap_bytes"`
	// HeapLimit is where the collector works harder (GOMEMLIMIT), 0 for none.
	HeapLimit int64  `json:"heap_limit_bytes,omitempty"`
	MaxFiles  uint64 `json:"open_files_limit,omitempty"`
}

// NodeLimit is a bound on what others can cost a node, and the metric that counts what met it.
type NodeLimit struct {
	web.Limit
	Metric string `json:"metric"`
}

// Started reports whether the node is ready, or lacks only other nodes for that.
func (s *NodeStatus) Started() bool { return s.Ready || s.WaitsFor != "" && len(s.Faults) == 1 }

// LivenessReply is the answer of /livez.
type LivenessReply struct {
	Status string `json:"status"`
	// Node is the name by which verbs recognise the node they look for.
	Node string `json:"node"`
}

// ReadinessReply is the answer of /readyz, with what keeps the node from being ready by module.
type ReadinessReply struct {
	Status string            `json:"status"`
	Faults map[string]string `json:"faults,omitempty"`
}
