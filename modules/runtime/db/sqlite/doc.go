// Package sqlite is the engine that keeps a module's data in one SQLite file. Begin at [Engine], which wires the other types.
//
//   - Open: setup.go checks or creates the file, migrate.go migrates it, and rules.go converts that of a portable module. file.go detects
//     damage, and translates errors.
//   - Writes: queue.go passes them to writer.go, which runs each in a transaction, and transaction.go commits it. syncer.go lets several
//     commits share a sync, and responder.go answers their callers after it. Between transactions, maintenance.go keeps the files small.
//   - Copies: snapshot.go sees several files at one instant, for package backup. follower.go reads the pages that have changed, for the
//     continuous backup and for moves.
//   - Files that are not open: offline.go serves commands outside a node. unopened.go tries the migrations of a release on a copy, and
//     handover.go moves tables between modules.
//
// Tools that need no engine are in the packages disk (locks, syncs and free space), sqlitefile (settings and checks), sqliteconn (the read
// connections and prepared statements) and wal (the pages that commits write).
package sqlite
