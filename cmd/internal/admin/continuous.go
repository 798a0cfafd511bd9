package admin

import "time"

// ContinuousBackup is the state of a node's continuous backup.
type ContinuousBackup struct {
	To              string  `json:"to"`
	IntervalSeconds float64 `json:"every_seconds"`
	// Modules are those that keep their data in files. The backup has no others.
	Modules []string `json:"modules"`
	// Generation is the one that gets the changes, as NODE/GENERATION. It is empty until the first copy is complete.
	Generation string `json:"generation,omitempty"`
	// Copying says that a full copy is under way.
	Copying bool `json:"copying,omitempty"`
	// LagSeconds is the age of the oldest commit that a restore would lack, 0 for none. It does not count the Unsaved modules, of which
	// the node knows no copy at the target.
	LagSeconds     float64  `json:"lag_seconds"`
	UnsavedModules []string `json:"unsaved,omitempty"`
	// Fault is why the last attempt has failed.
	Fault      string    `json:"fault,omitempty"`
	FaultSince time.Time `json:"fault_since,omitzero"`
	// ConflictingGeneration is a generation that another node has written to under this node's name.
	ConflictingGeneration string `json:"rival,omitempty"`
	// SameDisk says that the target is lost with the disk of the data.
	SameDisk bool `json:"same_disk,omitempty"`
}

// Lag is LagSeconds as a duration.
func (c *ContinuousBackup) Lag() time.Duration {
	return time.Duration(c.LagSeconds * float64(time.Second)).Round(time.Millisecond)
}
