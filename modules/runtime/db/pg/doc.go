// Package pg is the engine that keeps a module's data in a PostgreSQL schema. Begin at [Engine], which wires the other types.
//
//   - Open: setup.go checks or creates the schema, and migrate.go migrates it under the lock of lock.go. The node then holds the lease of
//     lease.go for as long as it may write.
//   - Writes: writer.go runs each write function on a session, and sessions.go repeats it after a conflict. commit.go commits, and finds out
//     what became of a commit whose response was lost. groups.go lets several writes share a commit. shortage.go reports a server that
//     lacks resources.
//   - Schemas that are not open: unopened.go reads and renames them. trial.go and trial_module.go try the migrations of a release on a copy
//     from package pgcopy, and guard.go watches the real ones. columns.go reads what both compare, and policies.go keeps row-level
//     security from hiding rows. handover.go moves tables between modules. copy.go and rehearse.go serve the command db copy.
//
// The connections and the wire protocol are in package pgdriver. The public package postgres has the address of a server, and classifies
// its errors.
package pg
