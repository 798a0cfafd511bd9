package admin

import (
	"time"

	"holon/modules/gateway/runtime/gatewaystatus"
	"holon/modules/registry/runtime/registryadmin"
	"holon/modules/runtime/kernel"
	"holon/modules/runtime/work/scheduler"
	"holon/transport/runtime/http/httpapi"
)

// NodeStatus is the reply of GET /status.
type NodeStatus struct {
	Node    string `json:"node"`
	Version string `json:"version"`
	Boot    string `json:"boot"`
	Uptime  string `json:"uptime"`
	// Ready is the same result as /readyz gives. Faults has the reasons for not being ready, by module.
	Ready  bool              `json:"ready"`
	Faults map[string]string `json:"faults,omitempty"`
	// WaitsFor says what this node still needs from other nodes in order to become ready. The same reason also appears in Faults.
	WaitsFor string `json:"waits_for,omitempty"`
	// DrainingSince is when `holon drain` was run on the node. It is zero if the node is not draining.
	DrainingSince time.Time         `json:"draining_since,omitzero"`
	Addresses     map[string]string `json:"addresses"`
	// Trust describes the certificate with which the node authenticates to other nodes.
	Trust   *CertificateStatus `json:"trust,omitempty"`
	DataDir string             `json:"data_dir"`
	// AbsoluteDataDir is DataDir as a path that works from any folder.
	AbsoluteDataDir string         `json:"absolute_data_dir,omitempty"`
	Config          string         `json:"config,omitempty"`
	Log             LogLevelStatus `json:"log"`
	// Traces is the address to which traces are sent. It is empty if tracing is off.
	Traces  string         `json:"traces,omitempty"`
	Modules []ModuleStatus `json:"modules"`
	// Gateway and Registry are nil unless the node runs that module.
	Gateway  *gatewaystatus.Status `json:"gateway,omitempty"`
	Registry *registryadmin.State  `json:"registry,omitempty"`
	Events   []BacklogStatus       `json:"events"`
	// EventsFault is the error if the counts of undelivered events could not be read.
	EventsFault string `json:"events_fault,omitempty"`
	Brokers
	Disk   *DiskStatus `json:"disk,omitempty"`
	Backup *LastBackup `json:"backup,omitempty"`
	// BackupFault is set if the last attempt at a backup failed.
	BackupFault *BackupFault  `json:"backup_fault,omitempty"`
	Process     ProcessStatus `json:"process"`
	Limits      []NodeLimit   `json:"limits,omitempty"`
	// ContinuousBackup is nil unless backup.to is set.
	ContinuousBackup *ContinuousBackup `json:"continuous_backup,omitempty"`
	// TokenWarnings names the long-lived tokens in the data dir that expire soon.
	TokenWarnings []string `json:"token_warnings,omitempty"`
	// Pulled lists the canary versions of routes and modules to which the node has stopped sending traffic.
	Pulled PulledCanaryVersions `json:"pulled,omitempty"`
	// Moves lists the unfinished moves of modules to and from this node.
	Moves []Move `json:"moves,omitempty"`
	// MovedModules lists the modules that were moved to or from this node, overriding its -m flag.
	MovedModules []MovedModule `json:"moved,omitempty"`
	// ClockJump is the size of a sudden change of the wall clock. It stays set until the node accepts the new time. Meanwhile, the
	// jump cannot make stored data expire early.
	ClockJump string `json:"clock_jump,omitempty"`
}

// CertificateStatus describes a node's certificate.
type CertificateStatus struct {
	Cluster   string    `json:"cluster"`
	ExpiresAt time.Time `json:"until"`
	// Operator is true if the node may send commands to other nodes. Authority is true if its data dir has the key that signs
	// certificates.
	Operator  bool `json:"operator"`
	Authority bool `json:"authority"`
	// Insecure is true if the node also accepts peers without a certificate.
	Insecure bool `json:"insecure,omitempty"`
	// Secret is true if the certificate is derived from cluster_secret. Such a certificate does not expire.
	Secret bool `json:"secret,omitempty"`
}

// ModuleStatus is the status of one module on a node.
type ModuleStatus struct {
	Name  string       `json:"name"`
	State kernel.State `json:"state"`
	Since time.Time    `json:"since"`
	// Healthy is true if Problems is empty.
	Healthy  bool         `json:"well"`
	Problems []string     `json:"why,omitempty"`
	Store    *StoreStatus `json:"store,omitempty"`
	// UndoneRuns has a sentence for each flow whose runs the node has undone, for a failure or a refusal, since the module started.
	UndoneRuns []string `json:"undone_runs,omitempty"`
	// Schedules lists the module's schedules. Timers is nil if the module has no pending timer.
	Schedules []scheduler.State `json:"schedules,omitempty"`
	Timers    *TimerStatus      `json:"later,omitempty"`
}

// TimerStatus has the number of a module's pending timers, and when the next one is due. The count stops at delivery.MaxTimersCounted.
type TimerStatus struct {
	Waiting int       `json:"waiting"`
	Next    time.Time `json:"next"`
}

// StoreStatus describes a module's database.
type StoreStatus struct {
	ID           string `json:"id"`
	FileBytes    int64  `json:"file_bytes"`
	JournalBytes int64  `json:"journal_bytes"`
	QueuedWrites int    `json:"queued_writes"`
	// SharedCommits is true if the module declares modules.SharedCommits.
	SharedCommits bool `json:"shared_commits,omitempty"`
	// Postgres is nil for a module on SQLite.
	Postgres *PostgresStatus `json:"server,omitempty"`
	// Problems names the tables and columns that will misbehave on SQLite, on PostgreSQL, or when copied between the two. Each entry
	// says what to declare instead.
	Problems []string `json:"problems,omitempty"`
}

// PostgresStatus describes a module's use of PostgreSQL. Writers is the limit on concurrent transactions, and Busy their current
// number. Retries counts the transactions that were repeated after a conflict.
type PostgresStatus struct {
	Address string `json:"at"`
	// Schema is the PostgreSQL schema of the module's tables.
	Schema string `json:"schema,omitempty"`
	// Adopted is the schema of the existing tables that the module has adopted, if any.
	Adopted string `json:"adopted_schema,omitempty"`
	// HiddenTables lists the tables whose policies hide rows from the node's role.
	HiddenTables string `json:"hidden_tables,omitempty"`
	Writers      int    `json:"writers"`
	Busy         int    `json:"busy"`
	Retries      int64  `json:"retries"`
}

// DiskStatus describes the disk that holds the data dir.
type DiskStatus struct {
	Free    int64 `json:"free_bytes"`
	MinFree int64 `json:"min_free_bytes"`
	// Low is true while the disk is so full that modules may not write application data. Since is when that began.
	Low   bool      `json:"low"`
	Since time.Time `json:"since,omitzero"`
}

// ProcessStatus describes the resources that the node's process uses.
type ProcessStatus struct {
	Requests    int `json:"requests"`
	Connections int `json:"connections"`
	// ConnectionsFull is true if the public port is at its connection limit, so that new connections wait.
	ConnectionsFull bool  `json:"full,omitempty"`
	Goroutines      int   `json:"goroutines"`
	Heap            int64 `json:"heap_bytes"`
	// HeapLimit is the soft memory limit of the Go runtime (GOMEMLIMIT), or 0 if there is none.
	HeapLimit int64  `json:"heap_limit_bytes,omitempty"`
	MaxFiles  uint64 `json:"open_files_limit,omitempty"`
}

// NodeLimit is a limit that protects the node from clients or peers. Metric names the metric that counts how often the limit was hit.
type NodeLimit struct {
	httpapi.Limit
	Metric string `json:"metric"`
}

// Started reports whether the node is ready, or is only waiting for other nodes.
func (s *NodeStatus) Started() bool { return s.Ready || s.WaitsFor != "" && len(s.Faults) == 1 }

// LivenessReply is the reply of GET /livez.
type LivenessReply struct {
	Status string `json:"status"`
	// Node is the node's name. Commands use it to check that they have reached the intended node.
	Node string `json:"node"`
}

// ReadinessReply is the reply of GET /readyz. Faults has the reasons for not being ready, by module.
type ReadinessReply struct {
	Status string            `json:"status"`
	Faults map[string]string `json:"faults,omitempty"`
}
