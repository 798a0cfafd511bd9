// Package erasure coordinates the erasure of a tenant across the modules of a program. Authors use holon/modules/erasure, and
// docs/reference/erasure.md has the rules. Package tenantrows deletes a module's rows, and package tenantwork holon's own records.
//
// # No coordinator
//
// Each module with a database has a [Participant], and a record of each erased tenant that stays for good (package records). A record has
// two parts. The first is shared: which step the modules may do. It only moves forward, so modules merge their copies in any order. The
// second is the module's own: which step it has done.
//
// An [Eraser] checks the modules, and gives the first record to those that it can reach. From then on each participant with an unfinished
// record works by itself. It does the steps that the record allows (steps.go), and then sends the record to all modules (driver.go). If
// they have all done the step, it allows the next one. So any number of drivers can run, and a kill only makes a step run again.
//
// No message waits for a step. A slow step therefore keeps no module from stopping or moving.
//
// # Restores and new modules
//
// A restore takes a module's record back together with its rows. At its start, and now and then, each module compares a checksum of its
// records with those of the others, and learns what it lacks (catch_up.go). It then finds that it has not done the steps. A node also
// keeps the records in memory, and writes them back if PostgreSQL loses them while it runs (updates.go).
//
// # Replicas
//
// The replicas of a module on PostgreSQL may not be connected, so they agree through the record (replicas.go). Each reads a checksum of the
// table while it renews its lease. The step Close ends when every replica with a lease has done it. One replica claims each later step.
package erasure
