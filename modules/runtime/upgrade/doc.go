// Package upgrade converts what earlier releases have stored, and lists every older form of data. Package release carries work from one
// release of a program to the next; this package is about the releases of holon itself.
//
// A conversion runs at each start, because a restored backup or a copied folder may bring old data back. It survives a kill at any moment,
// may run in several nodes at once and beside release 0.6, and leaves data that 0.6 can use.
//
// # Converted
//
//   - Certificates in nodes/*/acme move to the folder that all gateways share: [MoveCertificates].
//   - A node's folder with a truncated name gives the node that name: [TruncatedNodeName].
//   - Tables get their new columns from the numbered migrations of the package that owns them.
//
// # Read where they are
//
// These cannot be converted, because the data lacks what today's form needs:
//
//   - Hashes of passwords as they were typed, and several accounts for the spellings of one address: hasher.go and email.go in
//     modules/user/internal/core. A sign-in replaces the hash.
//   - Imported accounts that 0.4 has changed without marking them as used: importer.go in the same package.
//   - The IDs of accounts that 0.4 has deleted. Only the example shop still has them, and it may run on another node, so an import asks
//     it: cmd/internal/node/adminapi/users.go.
//   - Replies of 0.4, which have no hashes, and of 0.5, which have four: ReadTrailer and compareCallOf05 in package replies.
//     Package callhash computes each hash of a call that a release has stored.
//   - A record in holon_release that 0.5 has saved. It lacks the details of the declarations, and only the binary of a release can compute
//     that release's new ID: HasDetails and keepEarlierID in package release. The next start saves today's form, but keeps the old IDs.
//   - A digest in holon_migrations that 0.6 or an earlier release has saved, which covers a migration's whole text: MayBeAlike in package
//     migrate.
//   - A removal of a node without its authority, and two authorities with one name: authority.go and bundle.go in package trust.
//   - A node that has joined without saving its -m flag: cmd/internal/node/credentials/node_name.go.
//   - Backups of 0.3 and earlier, which have no topology: modules/runtime/backup and cmd/internal/backup.
//   - Runs of flows that 0.5 has saved, without the stamps of their code: package flow.
//   - Events, timers and runs that 0.6 has stored for all tenants: values.go in package tenancy.
//
// These are not converted, because release 0.6 still writes them or could write at the same time:
//
//   - The hashes of a reply as white space after its JSON: trailer.go in package replies.
//   - Keys that are not in their listed form: Repair and FormerKey in package tenancy, and newRowFinder in package replies.
//   - A run inside a placeholder step: placeholder.go in package flow.
//   - The name *web.Problem in the recorded errors of a run: storedTypeName in package flow.
//   - Fields that are packed into a string: transport/runtime/delivery/codec, and the name of a lease in package relay.
//   - A module's name with a release after it, in holon_store: ReleaseSeparator in package migrate.
//   - Join tokens without a time and an authority: invitations.go in package trust. No lock guards the file, so rewriting it could undo a
//     revocation.
package upgrade
